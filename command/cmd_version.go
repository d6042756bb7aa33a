package command

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/urfave/cli/v2"
	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/host/release"
)

func (p *program) versionCommand() *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "Prints the version", UsageText: "pgrun version",
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return usagef("version takes no argument")
			}
			_, err := fmt.Fprintln(p.stdout, formatVersion())
			return err
		},
	}
}

// formatVersion returns the line that `pgrun version` prints. The version must stay the second word, because the
// release tool parses the line.
func formatVersion() string {
	return fmt.Sprintf("pgrun %s (%s) %s %s/%s", release.Number, describeCommit(buildInfo()), runtime.Version(),
		runtime.GOOS, runtime.GOARCH)
}

// describeCommit returns the commit that the binary was built from. The commit comes from vcs.revision for a build in a
// git clone, and from the module's pseudo-version after `go install`.
func describeCommit(info *debug.BuildInfo) string {
	if revision := buildSetting(info, "vcs.revision"); revision != "" {
		if buildSetting(info, "vcs.modified") == "true" {
			return fmt.Sprintf("%.12s+dirty", revision)
		}
		return fmt.Sprintf("%.12s", revision)
	}
	if revision, err := module.PseudoVersionRev(info.Main.Version); err == nil {
		return revision
	}
	if semver.IsValid(info.Main.Version) {
		return info.Main.Version // the tag
	}
	return "commit-unknown"
}

func buildInfo() *debug.BuildInfo {
	info, _ := debug.ReadBuildInfo()
	return cmp.Or(info, &debug.BuildInfo{})
}

func buildSetting(info *debug.BuildInfo, key string) string {
	setting, _ := lists.Find(info.Settings, func(s debug.BuildSetting) bool { return s.Key == key })
	return setting.Value
}
