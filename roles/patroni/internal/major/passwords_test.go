package major

import (
	"strings"
	"testing"
)

func TestUpgradeLogLosesItsPasswords(t *testing.T) {
	const log = `ALTER ROLE "a" PASSWORD 'SCRAM-SHA-256$hush'; OPTIONS ("password" 'it''s hush');
CREATE SUBSCRIPTION s CONNECTION 'password=hush'; ERROR: password must not equal user name`
	if got := passwordLiteral.ReplaceAllString(log, "$1'***'"); strings.Contains(got, "hush") ||
		!strings.HasSuffix(got, "ERROR: password must not equal user name") {
		t.Error(got)
	}
}
