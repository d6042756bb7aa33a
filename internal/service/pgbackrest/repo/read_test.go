package repo

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

// Root writes labels into units, and whoever can write to the repository chooses them.
func TestReadRefusesAForgedLabel(t *testing.T) {
	for label, forged := range map[string]bool{
		`20261225-182825F`:                  false,
		`20261225-182825F_20261226-010000D`: false,
		`20261225-182825F\"\rExecStartPre=+/usr/bin/touch /root/pwned\r#`: true,
		`20261225-182825F\n`: true,
	} {
		h := fake.New()
		h.Say(`[{"backup":[{"label":"`+label+`"}]}]`, "pgbackrest", "info")
		_, err := Read(t.Context(), h, Client{Stanza: "orders"})
		if (err != nil) != forged || forged && !strings.Contains(err.Error(), "somebody has changed") {
			t.Errorf("%s: %v", label, err)
		}
	}
}
