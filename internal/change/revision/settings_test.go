package revision

import (
	"slices"
	"testing"

	"github.com/pgrun/pgrun/config"
)

func TestListSecretSettings(t *testing.T) {
	files := &config.Files{}
	section := files.Parse("all.yml", []byte(`
parameters: {App.jwt: x, work_mem: 4MB, archive_cleanup_command: x, syslog_ident: !env IDENT}
roles: [{name: app, password: x, settings: {app.a: x}, settings_in: {shop: {app.b: x, search_path: x}}}]
`), &config.Problems{})
	want := []string{"app.a", "app.b", "app.jwt", "archive_cleanup_command", "syslog_ident"}
	if got := ListSecretSettings(files, "postgres", section); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
