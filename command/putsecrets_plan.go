package command

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/internal/aws"
)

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
