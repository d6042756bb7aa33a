package conf

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

// Any other line in the drop-in of a running cluster would make a restart due.
func TestOnlyAUnitThatNotifiesGetsTimeToStart(t *testing.T) {
	for kind, changes := range map[string]bool{"simple": false, "notify": true, "notify-reload": true} {
		h := fake.New()
		h.Put("/usr/lib/systemd/system/patroni.service", "[Service]\n#Type=notify\nType="+kind+"\nTimeoutSec=30\n")
		h.Put(dropInPath, dropIn("/data", false).Content)
		change, err := DropIn("/data", false).Check(t.Context(), h)
		if err != nil {
			t.Fatal(err)
		}
		if (change != nil) != changes || changes && !strings.HasSuffix(string(change.After), "\nTimeoutStartSec=infinity\n") {
			t.Errorf("%s: %+v", kind, change)
		}
	}
}
