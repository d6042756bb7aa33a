package pgbackrest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/quote"
	"github.com/pgrun/pgrun/runner"
)

var (
	// calendarForm checks only the characters of a calendar expression. systemd checks the syntax, on the host.
	calendarForm = regexp.MustCompile(`^[A-Za-z0-9 .,:*/~_+-]*$`)
	// cronForm matches five or more fields, or a nickname. A calendar expression has at most four fields.
	cronForm   = regexp.MustCompile(`^ *(@[a-z]+|[\d*][\d*,/-]*( +[\w*?,/-]+){4,}) *$`)
	cronNumber = regexp.MustCompile(`^(\*|\*/\d+|\d\d?(-\d\d?(/\d+)?)?(,\d\d?(-\d\d?(/\d+)?)?)*)$`)
	cronDays   = regexp.MustCompile(`^(\*|[0-7](-[0-7])?(,[0-7](-[0-7])?)*)$`)
	oneDigit   = regexp.MustCompile(`\b\d\b`)
)

const calendarExamples = `a value such as "Sun 01:00" or "*-*-* 02:30"`

func defaultSchedule() Schedule {
	return Schedule{Full: "Sun 01:00", Diff: "Mon..Sat 01:00", Trial: "Sun 06:00"}
}

func (s Schedule) mapByKey() map[string]string {
	return map[string]string{"full": s.Full, "diff": s.Diff, "incr": s.Incr, "trial": s.Trial}
}

func (s Schedule) validate(v *runner.View) {
	for key, calendar := range s.mapByKey() {
		switch {
		case cronForm.MatchString(calendar):
			v.Problem("schedule."+key, "%q is in cron's form, but a systemd timer needs a calendar expression: use %s",
				calendar, suggestCalendar(calendar))
		case !calendarForm.MatchString(calendar):
			v.Problem("schedule."+key, "%q is not a systemd calendar expression: use %s", calendar, calendarExamples)
		}
	}
	if s.Full == "" {
		v.Warning("schedule.full", "no full backup is ever taken after the first one: all later backups depend on it, and "+
			"restores take longer and longer")
	}
}

// suggestCalendar returns the calendar expression for a schedule of cron, or examples if it knows none.
func suggestCalendar(cron string) string {
	nicknames := map[string]string{
		"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@weekly": "0 0 * * 0", "@monthly": "0 0 1 * *",
	}
	if expanded, ok := nicknames[cron]; ok {
		cron = expanded
	}
	fields := strings.Fields(cron)
	if len(fields) != 5 {
		return calendarExamples
	}
	days := strings.NewReplacer("sun", "0", "mon", "1", "tue", "2", "wed", "3", "thu", "4", "fri", "5", "sat", "6").
		Replace(strings.ToLower(fields[4]))
	// With a date and a weekday, cron runs when either matches, and systemd when both do.
	if !cronDays.MatchString(days) || days != "*" && fields[2] != "*" {
		return calendarExamples
	}
	for i, first := range []string{"0", "0", "1", "1"} {
		if !cronNumber.MatchString(fields[i]) {
			return calendarExamples
		}
		field := strings.NewReplacer("*/", first+"/", "-", "..").Replace(fields[i])
		fields[i] = strings.ReplaceAll(oneDigit.ReplaceAllString(field, "0$0"), "/0", "/")
	}
	date := "*-" + fields[3] + "-" + fields[2]
	if days != "*" {
		date = strings.TrimSuffix(nameWeekdays(days)+" "+date, " *-*-*")
	}
	return fmt.Sprintf(`"%s %s:%s"`, date, fields[1], fields[0])
}

// nameWeekdays converts cron's numbers. systemd's week begins on Monday, so no range can begin on Sunday.
func nameWeekdays(days string) string {
	return strings.NewReplacer("0-", "Sun,Mon..", "-", "..", "0", "Sun", "1", "Mon", "2", "Tue", "3", "Wed", "4", "Thu",
		"5", "Fri", "6", "Sat", "7", "Sun").Replace(days)
}

// refuseInvalid lets the host's systemd parse the inventory's expressions. A timer with a bad one would replace the
// working timer, and never start.
func (s Schedule) refuseInvalid(ctx context.Context, t *runner.Target) error {
	calendars := s.mapByKey()
	for _, key := range slices.Sorted(maps.Keys(calendars)) {
		calendar := calendars[key]
		if calendar == "" || calendar == defaultSchedule().mapByKey()[key] {
			continue
		}
		result, err := t.Query(ctx, modules.Command{Argv: []string{"systemd-analyze", "calendar", "--", calendar}})
		var cause string
		switch {
		case result == nil:
			return fmt.Errorf("cannot check pgbackrest.schedule.%s: %w", key, err)
		case err != nil:
			cause, _, _ = strings.Cut(quote.Printable(string(result.Stderr)), "\n")
		case strings.Contains(string(result.Stdout), "Next elapse: never"):
			cause = "no time in the future matches it"
		default:
			continue
		}
		return runner.Refusing("systemd on %s cannot start a timer with pgbackrest.schedule.%s: %q", t.Host.Name, key,
			calendar).Because("%s", cause).Next(`write %s, or "" for never`, calendarExamples)
	}
	return nil
}
