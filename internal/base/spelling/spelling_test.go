package spelling_test

import (
	"testing"

	"github.com/pgrun/pgrun/internal/base/spelling"
)

func TestAnotherWordIsNoTypo(t *testing.T) {
	known := []string{"data_dir", "max_connections", "restapi_password", "ttl", "write_port"}
	for name, want := range map[string]string{
		"wal_dir": "", "log_dir": "", "min_connections": "", "tls": "",
		"dta_dir": "data_dir", "data_dri": "data_dir", "datadir": "data_dir", "Data-Dir": "data_dir", "tll": "ttl",
		"max_conections": "max_connections", "rest_api_password": "restapi_password", "restapi_passwd": "restapi_password",
	} {
		if got := spelling.Nearest(name, known); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
