package modules_test

import (
	"testing"

	"github.com/pgrun/pgrun/internal/run/moduletest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/modules/fake"
)

func TestLabelsSayWhatIsDone(t *testing.T) {
	h := fake.New()
	h.SetUnit(modules.Unit{Name: "a.service", LoadState: "loaded", ActiveState: "inactive", UnitFileState: "disabled"})
	h.Install(fake.Package{Name: "old", Version: "1", Status: "install ok installed"})
	h.Offer(fake.Package{Name: "old", Version: "2"})
	h.Offer(fake.Package{Name: "new", Version: "1"})
	const path, file = "/etc/a.yml", "file /etc/a.yml"
	service := modules.Service{Name: "a", Reload: []string{path}}
	for _, c := range []struct {
		module modules.Module
		want   modules.Label
	}{
		{modules.File{Path: path, Attributes: modules.Root(0o644)}, modules.VerbCreate.Of(file)},
		{
			modules.File{Path: path, Attributes: modules.Root(0o600)},
			modules.VerbUpdate.Of(file).Because("mode 0644 -> 0600"),
		},
		{service, modules.Verb("enable and start").Of("a.service")},
		{modules.File{Path: path, Content: "b"}, modules.VerbUpdate.Of(file)},
		{service, modules.VerbReload.Of("a.service").Because("a.yml has changed")},
		{modules.Service{Name: "a", Stopped: true}, modules.VerbStop.Of("a.service")},
		{modules.File{Path: path, Absent: true}, modules.VerbRemove.Of(file)},
		{modules.File{Path: path, IsMarker: true}, modules.VerbCreate.Of(file).Internal()},
		{modules.File{Path: "/run/pgrun/a"}, modules.VerbCreate.Of("file /run/pgrun/a").Internal()},
		{modules.Directory{Path: "/run/pgrunner"}, modules.VerbCreate.Of("directory /run/pgrunner")},
		{modules.User{Name: "a"}, modules.VerbCreate.Of("user a")},
		{modules.User{Name: "a", Groups: []string{"root"}}, modules.VerbUpdate.Of("user a").Because("joins root")},
		{apt.Packages{Names: []string{"old", "new"}}, modules.VerbInstall.Of("new")},
		{apt.Packages{Names: []string{"old"}, Latest: true}, modules.Verb("upgrade").Of("old 1 -> 2")},
		{apt.Packages{Names: []string{"old"}, Hold: true}, modules.Verb("put").Of("old on hold")},
	} {
		if change := moduletest.Check(t, h, c.module); change == nil || change.Label != c.want {
			t.Fatalf("%s: got %+v, want %+v", c.module, change, c.want)
		}
		if err := moduletest.Apply(t, h, c.module); err != nil {
			t.Fatal(err)
		}
	}
}
