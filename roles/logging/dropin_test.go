package logging_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestOverriddenJournalSizeIsNamed(t *testing.T) {
	for _, isCheck := range []bool{true, false} {
		c, h := newCluster("", "", logs), newMachine()
		h.Put("/etc/systemd/journald.conf.d/99-role.conf", "[Journal]\nSystemMaxUse=512M\n")
		steps, err := c.Apply(t, c.Hosts[0].Name, "logging", h, isCheck)
		if warned := fmt.Sprint(steps.Warnings()); err != nil || !strings.Contains(warned, "99-role.conf in SystemMaxUse") {
			t.Errorf("check %t: %v, %s", isCheck, err, warned)
		}
	}
}
