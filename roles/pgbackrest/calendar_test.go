package pgbackrest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/fake"
	"github.com/pgrun/pgrun/runner"
)

func TestCronIsRefusedWithItsCalendar(t *testing.T) {
	const examples = "a value such as"
	for cron, want := range map[string]string{
		"0 1 * * 0": `"Sun 01:00"`, "30 2 * * 1-6": `"Mon..Sat 02:30"`, "0 3 * * 0-4": `"Sun,Mon..Thu 03:00"`,
		"*/15 * * * *": `"*-*-* *:00/15"`, "5 6,18 1 */3 *": `"*-01/3-01 06,18:05"`, "0 8-18/2 * * *": `"*-*-* 08..18/2:00"`,
		"0 1 * 6 SAT,sun": `"Sat,Sun *-06-* 01:00"`, "@weekly": `"Sun 00:00"`,
		"0 1 1 * 0": examples, "0 0 1 * * ?": examples, "@reboot": examples, "0 1 * jan *": examples,
	} {
		c := newInventory(t, fmt.Sprintf("%s\nschedule: {full: %q}", password, cron))
		got := strings.Join(c.Validate(t, "backup1", "pgbackrest").Lines(), "\n")
		if !strings.Contains(got, "is in cron's form") || !strings.Contains(got, "use "+want) {
			t.Errorf("%s: %s", cron, got)
		}
	}
}

func TestSystemdChecksAScheduleFirst(t *testing.T) {
	for want, answer := range map[string]func(modules.Command) (string, error){
		"Failed to parse":       func(modules.Command) (string, error) { return "", fake.Exit(1, "Failed to parse it") },
		"no time in the future": func(modules.Command) (string, error) { return "    Next elapse: never\n", nil },
	} {
		for _, isCheck := range []bool{true, false} {
			c, h := newInventory(t, password+"\nschedule: {diff: Sun 25:00}"), newMachine()
			h.Answer(answer, "systemd-analyze", "calendar", "--", "Sun 25:00")
			steps, err := c.Apply(t, "backup1", "pgbackrest", h, isCheck)
			if !runner.IsRefused(err) || !strings.Contains(err.Error(), want) || len(steps.Changed()) > 0 {
				t.Errorf("%s: %v\n%s", want, err, steps)
			}
		}
	}
}
