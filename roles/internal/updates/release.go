package updates

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// releaseVariable is the number of the Debian release to upgrade to.
const releaseVariable = "release"

// ReleaseVariable declares -e release.
func ReleaseVariable() runner.Variable {
	return runner.Variable{
		Name: releaseVariable, Form: "NUMBER", What: "the next release of Debian, such as 13, to upgrade the hosts to it",
		Valid: func(_ *runner.View, value string) error {
			if number, err := strconv.Atoi(value); err != nil || number < 1 {
				return fmt.Errorf("%q is not the number of a release: write 13 for Debian 13", value)
			}
			return nil
		},
	}
}

// parseMajor returns the number with which the version of base-files begins, or 0.
func parseMajor(version string) (number int) {
	_, _ = fmt.Sscanf(version, "%d", &number)
	return number
}

// checkRelease refuses sources that offer another release than the operator has asked for. Without -e release, apt
// would install only a part of it.
func checkRelease(ctx context.Context, o *runner.Observer) error {
	offers, err := apt.Offers(ctx, o, "base-files")
	if err != nil {
		return err
	}
	installed, offered := parseMajor(offers["base-files"].Installed), parseMajor(offers["base-files"].Candidate)
	return judgeRelease(o, installed, max(installed, offered))
}

func judgeRelease(o *runner.Observer, installed, offered int) error {
	const manual = "see \"A new release of the system\" in docs/system-upgrade.md"
	wanted := parseMajor(o.Given[releaseVariable])
	switch host := o.Host.Name; {
	case wanted == 0 && offered == installed:
		return nil
	case o.Facts.OS != "debian":
		return runner.Refusing("pgrun does not upgrade %s to another release of %s", host, o.Facts.OS).
			Because("it does so only for Debian").Next("leave the other release out of apt's sources, and omit -e release")
	case offered > installed+1:
		return runner.Refusing("apt's sources on %s offer Debian %d, but the host has Debian %d", host, offered, installed).
			Because("Debian cannot skip a release").Next("put Debian %d into the sources", installed+1)
	case wanted == 0:
		return runner.Refusing("apt's sources on %s offer Debian %d, but the host has Debian %d", host, offered, installed).
			Next("to change the release, run %s", advice.Command("system-upgrade.yml", "-e", fmt.Sprint("release=", offered))).
			Next(manual).Next("or remove that release from the sources")
	case wanted != offered:
		return runner.Refusing("apt's lists on %s offer Debian %d, not %d", host, offered, wanted).
			Next("change the sources, and refresh the lists with `pgrun system-upgrade.yml -t download -e release=%d`", wanted).
			Next(manual)
	}
	return nil
}

// refuseRemovals refuses a change of release that would take a package of the cluster with it.
func (p Pending) refuseRemovals(v *runner.View) error {
	own := slices.DeleteFunc(slices.Clone(p.Removed), func(name string) bool { return !isClaimed(v.Host, name) })
	if len(own) == 0 {
		return nil
	}
	return runner.Refusing("the upgrade of %s would remove %s", v.Host.Name, strings.Join(own, ", ")).
		Because("the cluster needs these packages").
		Next("to see the conflict, run `apt-get --simulate dist-upgrade -o Debug::pkgProblemResolver=1` on %s", v.Host.Name)
}
