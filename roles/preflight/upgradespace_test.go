package preflight

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

const bigPackage = "Package: big\nInstalled-Size: 2097152\nDescription: big\n Size: 99999999999\nSize: 1073741824\n"

func TestUpgradeGateCountsBytes(t *testing.T) {
	for _, c := range []struct {
		section    string
		size, free int64 // GiB
		candidate  string
		refusal    string
	}{
		{"", 252, 48, "2", ""},
		{"", 4000, 5, "2", ""},
		{"", 252, 3, "1", ""},
		{"", 252, 3, "2", "/ on db1 has 3072 MiB free, and an upgrade needs 3072 MiB for new packages, and a margin of 1024"},
		{"", 252, 0, "1", "/ on db1 has 0 MiB free, and an upgrade needs a margin of 1024 MiB"},
		{"upgrade_free_percent: 20", 252, 48, "1", "/ is 19 % free, less than preflight.upgrade_free_percent (20)"},
		{"upgrade_free_percent: 1", 252, 3, "2", ""},
		{"upgrade_free_percent: 0", 252, 0, "2", ""},
	} {
		h := healthyHost()
		h.Install(fake.Package{Name: "big", Version: "1"})
		h.Say("big:\n  Installed: 1\n  Candidate: "+c.candidate+"\n", "apt-cache", "policy")
		h.Say(bigPackage, "apt-cache", "show", "big=2")
		h.Answer(func(df modules.Command) (string, error) {
			line := fmt.Sprintf("%d %d %d 1%% /\n", c.size<<30, (c.size-c.free)<<30, c.free<<30)
			return "header\n" + strings.Repeat(line, len(df.Argv)-3), nil
		}, "df")
		cluster := inventory(trixieFacts())
		cluster.Hosts[0].Sections[Name] = c.section
		target, _ := cluster.Target(t, "db1", Name, h, true)
		err := cluster.Action(t, "db1", Name, "ready").Do(t.Context(), target)
		if c.refusal == "" {
			if err != nil {
				t.Errorf("%+v: %v", c, err)
			}
		} else if !runner.IsRefused(err) || !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestEachDiskNeedsItsOwnPart(t *testing.T) {
	claims := []runner.Claims{{Role: "postgres", Folders: []string{"/data/17"}}}
	v := &runner.View{Host: runner.Peer{Name: "db1", Claims: claims}}
	got := fmt.Sprint(refuseShortDisks(v, []filesystem{
		{dir: "/", mount: "/", size: 20 << 30},
		{dir: "/var", mount: "/var", size: 5 << 30},
		{dir: "/var/cache/apt/archives", mount: "/downloads", size: 1000 << 20},
		{dir: "/data/17", mount: "/data", size: 2000 << 30, available: 9 << 30},
	}, packageSizes{download: 200 << 20, unpacked: 400 << 20}))
	for _, want := range []string{
		"/ on db1 has 0 MiB free, and an upgrade needs 400 MiB for new packages, and a margin of 1024 MiB",
		"/var on db1 has 0 MiB free, and an upgrade needs a margin of 512 MiB",
		"archives) on db1 has 0 MiB free, and an upgrade needs 200 MiB for new packages, and a margin of 100 MiB",
		"on db1 has 9216 MiB free, and an upgrade needs a margin of 10240 MiB",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from: %s", want, got)
		}
	}
}
