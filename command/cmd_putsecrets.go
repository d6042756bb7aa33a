package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws"
	"github.com/pgrun/pgrun/inventory"
	"github.com/pgrun/pgrun/runner/report"
)

const putSecretsHelp = `For each !ssm /path/NAME of the inventory, the file secrets/NAME becomes a
SecureString in every region. If a parameter has another value already, nothing
is written. No value is ever shown.

  -i, --inventory PATH     the inventory (default: inventory.yml)
      --from FOLDER        the files (default: secrets, beside the inventory)
      --regions A,B        the regions (default: those of the aws_ec2 file)
      --overwrite NAME     replace this parameter if it differs; repeatable
  -C, --check              write nothing; exit code 7 if something would change`

func (p *program) putSecretsVerb() *cli.Command {
	return &cli.Command{
		Name: "put-secrets", Usage: "Puts the files of secrets into AWS Parameter Store",
		UsageText: "pgrun put-secrets [flags]", Description: putSecretsHelp,
		Flags: flagsOf("inventory check",
			&cli.StringFlag{Name: "from"}, &cli.StringFlag{Name: "regions"}, &cli.StringSliceFlag{Name: "overwrite"},
		),
		Action: p.putSecrets,
	}
}

func (p *program) putSecrets(c *cli.Context) error {
	if c.NArg() > 0 {
		return usagef("put-secrets takes no argument: -i names the inventory")
	}
	paths, err := sources(c)
	if err != nil {
		return err
	}
	problems := &config.Problems{}
	options := unlisted(paths)
	options.Vault = vaultOf(c)
	inv := inventory.LoadWith(c.Context, options, problems)
	if err := problems.Err(); err != nil {
		return err
	}
	folder := cmp.Or(c.String("from"), filepath.Join(paths[0], "..", "secrets"))
	parameters, err := p.parameters(inv.Files.Named(config.TagSSM), folder, c.StringSlice("overwrite"))
	if err != nil {
		return err
	}
	session, regions, err := putWhere(c, inv)
	if err != nil {
		return err
	}
	plan, err := planPuts(c.Context, session, parameters, regions)
	if err != nil {
		return err
	}
	return p.put(c, session, plan)
}

// putWhere returns a session, and the regions that get the secrets.
func putWhere(c *cli.Context, inv *inventory.Inventory) (*aws.Session, []string, error) {
	regions := inv.Regions()
	if c.IsSet("regions") {
		regions = slices.Compact(slices.Sorted(strings.SplitSeq(c.String("regions"), ",")))
	}
	if len(regions) == 0 {
		return nil, nil, usagef("the inventory names no regions: say which get the secrets, as in --regions eu-west-1")
	}
	for _, region := range regions {
		if err := aws.CheckRegion(region); err != nil {
			return nil, nil, usagef("--regions: %v", err)
		}
	}
	login := inv.Login()
	session, err := aws.Open(c.Context, aws.Options{Profile: login.Profile, RoleARN: login.RoleARN, Region: regions[0]})
	return session, regions, err
}

// put carries a plan out, unless a part of it is refused.
func (p *program) put(c *cli.Context, session *aws.Session, plan []putting) error {
	if p.refusePuts(plan) {
		return exitCode(report.ExitRefused)
	}
	var pending error
	for _, step := range plan {
		state := string(step.state)
		switch {
		case step.state != putCreated && step.state != putOverwritten:
		case c.Bool("check"):
			state, pending = "would be "+state, exitCode(report.ExitWouldChange)
		default:
			err := session.PutParameter(c.Context, step.region, step.name, step.value.Reveal(), step.state == putOverwritten)
			if aws.Code(err) == "ParameterAlreadyExists" {
				fmt.Fprintf(p.stderr, "pgrun: %s in %s was created meanwhile, and is left as it is: "+
					"run this again to compare it\n", step.name, step.region)
				return exitCode(report.ExitRefused)
			}
			if err != nil {
				return err
			}
		}
		fmt.Fprintf(p.stdout, "%s %s: %s\n", step.region, step.name, state)
	}
	return pending
}

// refusePuts names the parameters that would lose their value unasked, and reports whether there are any.
func (p *program) refusePuts(plan []putting) bool {
	refused := false
	for _, step := range plan {
		if step.state == putDiffers {
			refused = true
			fmt.Fprintf(p.stderr, "%s %s: differs from %s\n", step.region, step.name, step.file)
		}
	}
	if refused {
		fmt.Fprintln(p.stderr, "pgrun: nothing was written, since a cluster may use those values: "+
			"--overwrite NAME replaces a parameter")
	}
	return refused
}

// mostParameter is what a standard parameter holds.
const mostParameter = 4 << 10

// parameter is a name in Parameter Store, and the file that it is made from.
type parameter struct {
	name, file string
	value      config.Secret // not set without the file
	overwrite  bool
}

// putting is what becomes of a parameter in a region.
type putting struct {
	parameter
	region string
	state  putState
}

type putState string

const (
	putCreated     putState = "created"
	putOverwritten putState = "overwritten"
	putUnchanged   putState = "unchanged"
	putKept        putState = "unchanged (no file to compare it with)"
	putDiffers     putState = "differs"
)

// parameters reads the file of each name.
func (p *program) parameters(names []string, folder string, overwrite []string) ([]parameter, error) {
	var list []parameter
	for _, name := range names {
		if strings.Contains(name, ":") {
			fmt.Fprintf(p.stderr, "note: %s is left out: an ARN or a version stands for a value that exists\n", name)
			continue
		}
		next := parameter{name: name, file: filepath.Join(folder, path.Base(name))}
		next.overwrite = slices.Contains(overwrite, name)
		if err := next.read(list); err != nil {
			return nil, usagef("%s: %v", name, err)
		}
		list = append(list, next)
	}
	if len(list) == 0 {
		return nil, usagef("the inventory names no parameter: write its secrets as !ssm /pgrun/CLUSTER/NAME")
	}
	for _, name := range overwrite {
		if !slices.ContainsFunc(list, func(a parameter) bool { return a.name == name }) {
			return nil, usagef("--overwrite %s: write a whole name that the inventory has, such as %s", name, list[0].name)
		}
	}
	return list, nil
}

func (a *parameter) read(others []parameter) (err error) {
	if _, err := os.Lstat(a.file); errors.Is(err, fs.ErrNotExist) && !a.overwrite {
		return nil // the parameter may be there already
	}
	if at := slices.IndexFunc(others, func(b parameter) bool { return b.file == a.file }); at >= 0 {
		return fmt.Errorf("%s is the file of %s too: let the names end differently", a.file, others[at].name)
	}
	if a.value, err = config.ReadSecret(a.file); err != nil {
		return err
	}
	if size := len(a.value.Reveal()); size > mostParameter {
		return fmt.Errorf("%s has %d bytes, and a parameter holds %d: use !secretsmanager", a.file, size, mostParameter)
	}
	return nil
}

// planPuts looks at all parameters in all regions, and writes nothing.
func planPuts(ctx context.Context, session *aws.Session, parameters []parameter, regions []string) ([]putting, error) {
	var plan []putting
	for _, region := range regions {
		for _, a := range parameters {
			state, err := a.compare(ctx, session, region)
			if err != nil {
				return nil, fmt.Errorf("%w; nothing was written", err)
			}
			plan = append(plan, putting{parameter: a, region: region, state: state})
		}
	}
	return plan, nil
}

func (a *parameter) compare(ctx context.Context, session *aws.Session, region string) (putState, error) {
	stored, err := session.Parameter(ctx, region, a.name)
	absent := errors.Is(err, aws.ErrNoParameter)
	switch {
	case absent && a.value.IsSet():
		return putCreated, nil
	case absent:
		return "", usagef("%s is not in %s, and there is no file %s (--from names the folder)", a.name, region, a.file)
	case err != nil:
		return "", err
	case !a.value.IsSet():
		return putKept, nil
	case config.SameSecret(stored, a.value):
		return putUnchanged, nil
	case a.overwrite:
		return putOverwritten, nil
	}
	return putDiffers, nil
}
