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
	"github.com/pgrun/pgrun/internal/base/yamlnode"
	"github.com/pgrun/pgrun/internal/run/report"
	"github.com/pgrun/pgrun/inventory"
)

const putSecretsHelp = `For each !ssm /path/NAME of the inventory, the file secrets/NAME becomes a
SecureString in every region. If a parameter has another value already, nothing
is written. No value is ever shown.

  -i, --inventory PATH     the inventory (default: inventory.yml)
      --from DIR           the files (default: secrets, beside the inventory)
      --regions A,B        the regions (default: those of the aws_ec2 file)
      --overwrite NAME     replace this parameter if it differs; repeatable
  -C, --check              write nothing; exit code 7 if something would change`

func (p *program) putSecretsCommand() *cli.Command {
	return &cli.Command{
		Name: "put-secrets", Usage: "Uploads the secret files to AWS Parameter Store",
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
	paths, err := inventorySources(c)
	if err != nil {
		return err
	}
	problems := &config.Problems{}
	options := unlistedOptions(paths)
	options.Vault = vaultOf(c)
	inv := inventory.LoadWith(c.Context, options, problems)
	if err := problems.Err(); err != nil {
		return err
	}
	dir := cmp.Or(c.String("from"), filepath.Join(paths[0], "..", "secrets"))
	parameters, err := p.readParameters(inv.Files.Named(yamlnode.TagSSM), dir, c.StringSlice("overwrite"))
	if err != nil {
		return err
	}
	session, regions, err := openPutSession(c, inv)
	if err != nil {
		return err
	}
	plan, err := planPuts(c.Context, session, parameters, regions)
	if err != nil {
		return err
	}
	return p.applyPuts(c, session, plan)
}

// openPutSession returns an AWS session and the regions to upload the secrets to.
func openPutSession(c *cli.Context, inv *inventory.Inventory) (*aws.Session, []string, error) {
	regions := inv.Regions()
	if c.IsSet("regions") {
		regions = slices.Compact(slices.Sorted(strings.SplitSeq(c.String("regions"), ",")))
	}
	if len(regions) == 0 {
		return nil, nil, usagef("the inventory names no regions: list them with a flag such as --regions eu-west-1")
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

// applyPuts uploads parameters to Parameter Store. Changing an existing parameter requires --overwrite; without that
// permission, nothing is uploaded.
func (p *program) applyPuts(c *cli.Context, session *aws.Session, plan []putAction) error {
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
				fmt.Fprintf(p.stderr, "pgrun: %s in %s was just created by someone else and was not overwritten: "+
					"run put-secrets again to compare it with its file\n", step.name, step.region)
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

// refusePuts prints the existing parameters that would be changed without permission from --overwrite, and reports
// whether there are any.
func (p *program) refusePuts(plan []putAction) bool {
	refused := false
	for _, step := range plan {
		if step.state == putDiffers {
			refused = true
			fmt.Fprintf(p.stderr, "%s %s: differs from %s\n", step.region, step.name, step.file)
		}
	}
	if refused {
		fmt.Fprintln(p.stderr, "pgrun: nothing was written, since a cluster may be using the stored values: "+
			"use --overwrite NAME to replace a parameter")
	}
	return refused
}

// maxParameterSize is the size limit of a standard parameter.
const maxParameterSize = 4 << 10

// parameter is a Parameter Store name and the file that holds its value.
type parameter struct {
	name, file string
	value      config.Secret // unset if the file is missing
	overwrite  bool
}

// putAction is the planned action for one parameter in one region.
type putAction struct {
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

// readParameters reads the file for each parameter name.
func (p *program) readParameters(names []string, dir string, overwrite []string) ([]parameter, error) {
	var list []parameter
	for _, name := range names {
		if strings.Contains(name, ":") {
			fmt.Fprintf(p.stderr, "note: %s is skipped: a parameter named by ARN or version must already exist\n", name)
			continue
		}
		next := parameter{name: name, file: filepath.Join(dir, path.Base(name))}
		next.overwrite = slices.Contains(overwrite, name)
		if err := next.readValue(list); err != nil {
			return nil, usagef("%s: %v", name, err)
		}
		list = append(list, next)
	}
	if len(list) == 0 {
		return nil, usagef("the inventory names no parameter: refer to its secrets with !ssm /pgrun/CLUSTER/NAME")
	}
	for _, name := range overwrite {
		if !slices.ContainsFunc(list, func(a parameter) bool { return a.name == name }) {
			return nil, usagef("--overwrite %s: give the full name of a parameter in the inventory, such as %s", name,
				list[0].name)
		}
	}
	return list, nil
}

func (a *parameter) readValue(others []parameter) (err error) {
	if _, err := os.Lstat(a.file); errors.Is(err, fs.ErrNotExist) && !a.overwrite {
		return nil // the parameter may already exist
	}
	if at := slices.IndexFunc(others, func(b parameter) bool { return b.file == a.file }); at >= 0 {
		return fmt.Errorf("file %s would also be uploaded as parameter %s: "+
			"give the two parameters different last path components", a.file,
			others[at].name)
	}
	if a.value, err = config.ReadSecret(a.file); err != nil {
		return err
	}
	if size := len(a.value.Reveal()); size > maxParameterSize {
		return fmt.Errorf("%s has %d bytes, but a parameter holds at most %d: use !secretsmanager", a.file, size,
			maxParameterSize)
	}
	return nil
}

// planPuts compares all parameters in all regions with their files. It writes nothing.
func planPuts(ctx context.Context, session *aws.Session, parameters []parameter, regions []string) ([]putAction,
	error) {
	var plan []putAction
	for _, region := range regions {
		for _, a := range parameters {
			state, err := a.compareStored(ctx, session, region)
			if err != nil {
				return nil, fmt.Errorf("%w; nothing was written", err)
			}
			plan = append(plan, putAction{parameter: a, region: region, state: state})
		}
	}
	return plan, nil
}

func (a *parameter) compareStored(ctx context.Context, session *aws.Session, region string) (putState, error) {
	stored, err := session.Parameter(ctx, region, a.name)
	absent := errors.Is(err, aws.ErrNoParameter)
	switch {
	case absent && a.value.IsSet():
		return putCreated, nil
	case absent:
		return "", usagef("parameter %s does not exist in region %s, "+
			"and there is no file %s to upload (--from sets the directory of the files)",
			a.name, region, a.file)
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
