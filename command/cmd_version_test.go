package command

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionNamesTheCommit(t *testing.T) {
	settings := []debug.BuildSetting{
		{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: "true"},
	}
	for want, info := range map[string]debug.BuildInfo{
		"0123456789ab":       {Settings: settings[:1]},
		"0123456789ab+dirty": {Main: debug.Module{Version: "(devel)"}, Settings: settings},
		"ba9876543210":       {Main: debug.Module{Version: "v0.0.0-20260101000000-ba9876543210"}},
		"v1.2.3":             {Main: debug.Module{Version: "v1.2.3"}},
		"commit-unknown":     {Main: debug.Module{Version: "(devel)"}},
	} {
		if got := describeCommit(&info); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestVersionIsInTheChangelog(t *testing.T) {
	page, err := os.ReadFile("../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if number := strings.Fields(formatVersion())[1]; !strings.Contains(string(page), "\n## "+number+"\n") {
		t.Errorf("CHANGELOG.md has no entry for %s", number)
	}
}
