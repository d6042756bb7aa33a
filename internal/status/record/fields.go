package record

import (
	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/runner"
)

// MapFields returns the event with a function applied to the strings of its fields and lists. Empty fields are dropped.
func MapFields(e runner.Event, change func(string) string) runner.Event {
	if e.Fields != nil {
		fields := make(map[string]string, len(e.Fields))
		for name, value := range e.Fields {
			if value != "" {
				fields[name] = change(value)
			}
		}
		e.Fields = fields
	}
	if e.Lists != nil {
		all := make(map[string][]string, len(e.Lists))
		for name, list := range e.Lists {
			all[name] = append([]string{}, lists.Map(list, change)...) // a script iterates over [], but not over null
		}
		e.Lists = all
	}
	return e
}
