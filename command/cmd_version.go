package command

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"

	"github.com/urfave/cli/v2"
)

func (p *program) versionVerb() *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "Prints the version", UsageText: "pgrun version",
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return usagef("version takes no argument")
			}
			_, err := fmt.Fprintln(p.stdout, version())
			return err
		},
	}
}

// version returns what the Go tool wrote into the binary.
func version() string {
	return fmt.Sprintf("pgrun %s %s %s/%s", describe(buildInfo()), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// describe returns the module's version, which a build from a tag or by go
// install has, with the commit; without a version, the commit alone.
func describe(info *debug.BuildInfo) string {
	revision := fmt.Sprintf("%.12s", buildSetting(info, "vcs.revision"))
	dirty := ""
	if buildSetting(info, "vcs.modified") == "true" {
		dirty = "+dirty"
	}
	version := info.Main.Version
	switch {
	case version != "" && version != "(devel)" && revision != "":
		return version + " (" + revision + dirty + ")"
	case version != "" && version != "(devel)":
		return version
	case revision != "":
		return "commit " + revision + dirty
	}
	return "without a version (it was built without version control)"
}

func buildInfo() *debug.BuildInfo {
	info, _ := debug.ReadBuildInfo()
	return cmp.Or(info, &debug.BuildInfo{})
}

func buildSetting(info *debug.BuildInfo, key string) string {
	if at := slices.IndexFunc(info.Settings, func(s debug.BuildSetting) bool { return s.Key == key }); at >= 0 {
		return info.Settings[at].Value
	}
	return ""
}
