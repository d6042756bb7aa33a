package aptrepo

import (
	"io/fs"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

// apt reads no source at all when two have the same suite with different keys.
func TestAnotherSourceOfTheSameSuiteIsRefused(t *testing.T) {
	const list, sources = "/etc/apt/sources.list.d/pgdg.list", "/etc/apt/sources.list.d/pgdg.sources"
	const key = "/usr/share/postgresql-common/pgdg/apt.postgresql.org.asc"
	for name, c := range map[string]struct {
		file, text string
		refused    bool
	}{
		"a line":              {list, "deb [arch=amd64 signed-by=" + key + "] https://apt.postgresql.org/pub/repos/apt trixie-pgdg main\n", true},
		"in the main list":    {"/etc/apt/sources.list", "deb [ signed-by=" + key + " ] https://apt.postgresql.org/pub/repos/apt/ trixie-pgdg main\n", true},
		"with tabs":           {list, "deb\t[signed-by=" + key + "]\thttps://apt.postgresql.org/pub/repos/apt\ttrixie-pgdg main\n", true},
		"its sources":         {list, "deb-src [signed-by=" + key + "] https://apt.postgresql.org/pub/repos/apt trixie-pgdg main\n", true},
		"another suite":       {list, "deb [signed-by=" + key + "] https://apt.postgresql.org/pub/repos/apt bookworm-pgdg main\n", false},
		"without a key":       {list, "deb https://apt.postgresql.org/pub/repos/apt trixie-pgdg main\n", false},
		"commented out":       {list, "# deb [signed-by=" + key + "] https://apt.postgresql.org/pub/repos/apt trixie-pgdg main\n", false},
		"the same key":        {list, "deb [signed-by=/etc/apt/keyrings/pgrun.asc] https://apt.postgresql.org/pub/repos/apt trixie-pgdg main\n", false},
		"a file apt ignores":  {list + ".save", "deb [signed-by=" + key + "] https://apt.postgresql.org/pub/repos/apt trixie-pgdg main\n", false},
		"pgrun's own":         {"/etc/apt/sources.list.d/pgrun.sources", "Types: deb\nURIs: https://apt.postgresql.org/pub/repos/apt\nSuites: trixie-pgdg\nSigned-By: /x\n", false},
		"a stanza":            {sources, "# x\nTypes: deb\nURIs: https://a/ https://apt.postgresql.org/pub/repos/apt/\nSuites: x\n trixie-pgdg\nComponents: main\nSigned-By: " + key + "\n", true},
		"a second stanza":     {sources, "Types: deb\nURIs: https://a/\nSuites: x\n\ntypes: deb\nuris: https://apt.postgresql.org/pub/repos/apt\nsuites: trixie-pgdg\nsigned-by:\n -----BEGIN\n .\n", true},
		"a stanza turned off": {sources, "Enabled: no\nTypes: deb\nURIs: https://apt.postgresql.org/pub/repos/apt\nSuites: trixie-pgdg\nSigned-By: " + key + "\n", false},
	} {
		t.Run(name, func(t *testing.T) {
			h := fake.New()
			h.Put(c.file, c.text)
			_, err := newInventory("").Apply(t, "db1", Name, h, true)
			if runner.IsRefused(err) != c.refused || !c.refused && err != nil {
				t.Fatalf("the error is %v", err)
			}
			if c.refused && (!strings.Contains(err.Error(), c.file) || !strings.Contains(err.Error(), "source: distribution")) {
				t.Errorf("it does not help: %v", err)
			}
		})
	}
}

// The expected results are those of apt-cache policy, 2.6. Only the first differs in 3.0.
func TestConflictsDependOnTheOrderOfFiles(t *testing.T) {
	const entry, key = "://apt.postgresql.org/pub/repos/apt trixie-pgdg main", "signed-by=" + ownKey
	const stanza = "Types: deb\nURIs: http://apt.postgresql.org/pub/repos/apt\nSuites: trixie-pgdg\nSigned-By: " + ownKey
	for _, c := range []struct {
		text          string
		before, after bool // whether it is refused in a file that apt reads before, or after, pgrun's
	}{
		{"deb http" + entry, false, true},
		{"deb [signed-by=/k] http" + entry, true, true},
		{"deb [" + key + " arch=amd64] http" + entry, false, false},
		{"deb [signed-by=/k] https://me:secret@apt.postgresql.org/pub/repos/apt/ trixie-pgdg main", true, true},
		{"deb [signed-by=/k] https://apt.postgresql.org:443/pub/repos/apt trixie-pgdg main", false, false},
		{"deb [trusted=yes] https" + entry, true, true},
		{"deb [" + key + " trusted=no] https" + entry, true, true},
		{"deb [" + key + " check-valid-until=no] https" + entry, true, true},
		{"deb [" + key + " valid-until-max=5] https" + entry, true, false},
		{"deb [" + key + " allow-insecure=yes] https" + entry, true, true},
		{"deb [" + key + " allow-insecure=no] https" + entry, false, false},
		{stanza + "\nTrusted: yes", true, true},
		{stanza + "\nAllow-Insecure: yes", false, false},
	} {
		ending := ".list"
		if strings.HasPrefix(c.text, "Types") {
			ending = ".sources"
		}
		for name, want := range map[string]bool{"pgdg": c.before, "postgresql": c.after} {
			h := fake.New()
			h.Install(fake.Package{Name: "apt", Version: "2.6.1"})
			h.Put(sourcesDir+"/"+name+ending, c.text+"\n")
			_, err := newInventory("").Apply(t, "db1", Name, h, true)
			if runner.IsRefused(err) != want || err != nil && (!want || strings.Contains(err.Error(), "secret")) {
				t.Errorf("%s in %s: the error is %v", c.text, name, err)
			}
		}
	}
}

func TestApt3AcceptsAnEntryWithoutAKey(t *testing.T) {
	h := fake.New()
	h.Install(fake.Package{Name: "apt", Version: "3.0.3"})
	h.Put(sourcesDir+"/postgresql.list", "deb http://apt.postgresql.org/pub/repos/apt trixie-pgdg main\n")
	if _, err := newInventory("").Apply(t, "db1", Name, h, true); err != nil {
		t.Error(err)
	}
}

func TestAnotherSourceLeavesNothingOfTheLast(t *testing.T) {
	for section, sources := range map[string]string{
		"source: distribution":                  "",
		"{source: folder, path: /srv/packages}": "URIs: file:/srv/packages",
	} {
		h := fake.New()
		h.Install(fake.Package{Name: "ca-certificates", Version: "1"})
		h.Put("/srv/packages/Packages", "")
		for _, section := range []string{"", section} {
			if steps, err := newInventory(section).Apply(t, "db1", Name, h, false); err != nil {
				t.Fatalf("%v\n%s", err, steps)
			}
		}
		if _, err := h.Lstat(t.Context(), "/etc/apt/keyrings/pgrun.asc"); err == nil {
			t.Errorf("%s: the key is still there", section)
		}
		if text := h.Content("/etc/apt/sources.list.d/pgrun.sources"); !strings.Contains(text, sources) || strings.Contains(text, "apt.postgresql.org") {
			t.Errorf("%s: the source is %q", section, text)
		}
	}
}

// Root installs the packages in the directory without checking signatures.
func TestADirectoryThatOthersCanWriteIsRefused(t *testing.T) {
	const dir, index = "/srv/packages", "/srv/packages/Packages"
	mode := func(mode fs.FileMode) modules.Attributes { return modules.Attributes{Mode: mode} }
	for name, c := range map[string]struct {
		spoil func(h *fake.Host)
		want  string // "" is no refusal
	}{
		"root's":              {func(*fake.Host) {}, ""},
		"for others to write": {func(h *fake.Host) { h.PutDir(dir, mode(0o777)) }, "chmod go-w /srv/packages"},
		"for others, sticky": {func(h *fake.Host) { h.PutDir(dir, mode(fs.ModeSticky|0o777)) },
			"chmod go-w /srv/packages"},
		"for a group to write": {func(h *fake.Host) { h.PutDir(dir, mode(0o775)) }, "chmod go-w /srv/packages"},
		"somebody else's": {func(h *fake.Host) { h.PutDir(dir, modules.Attributes{Owner: "bob"}) },
			"/srv/packages belongs to bob"},
		"below somebody else's":      {func(h *fake.Host) { h.PutDir("/srv", modules.Attributes{Owner: "bob"}) }, "/srv belongs to bob"},
		"below one for all to write": {func(h *fake.Host) { h.PutDir("/srv", mode(0o777)) }, "chmod go-w /srv"},
		"an index for all to write":  {func(h *fake.Host) { h.Put(index, "", mode(0o666)) }, "chmod go-w /srv/packages/Packages"},
		"a package of another": {func(h *fake.Host) { h.Put(dir+"/pool/a.deb", "", modules.Attributes{Owner: "bob"}) },
			"chown root:root /srv/packages/pool/a.deb"},
		"a folder in it": {func(h *fake.Host) { h.PutDir(dir+"/pool", mode(0o775)) },
			"chmod go-w /srv/packages/pool"},
		"a name to paste": {func(h *fake.Host) { h.Put(dir+"/a;reboot", "", modules.Attributes{Owner: "bob"}) },
			`"/srv/packages/a;reboot" belongs to bob: remove it`},
		"a name to paste, root's": {func(h *fake.Host) { h.Put(dir+"/$(id)", "", mode(0o666)) }, `remove it`},
		"a link in it": {func(h *fake.Host) { h.PutLink(dir+"/a.deb", "/home/bob/a.deb") },
			"/srv/packages/a.deb is a symbolic link to /home/bob/a.deb"},
		"a link to it": {func(h *fake.Host) {
			h.Delete(index)
			h.PutDir("/data", mode(0o777))
			h.Put("/data/Packages", "")
			h.PutLink(dir, "/data")
		}, "/srv/packages is a symbolic link to /data"},
	} {
		h := fake.New()
		h.PutDir("/srv", mode(0o755))
		h.PutDir(dir, mode(0o755))
		h.Put(index, "")
		c.spoil(h)
		_, err := newInventory("{source: folder, path: /srv/packages}").Apply(t, "db1", Name, h, true)
		if runner.IsRefused(err) != (c.want != "") || c.want != "" && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}
