package settings

import (
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/member"
)

// maxNamed bounds the line of a new cluster, which sets dozens.
const maxNamed = 12

// plainValue matches a switch or an amount. Any other value may hold a secret, as a connection string does.
var plainValue = regexp.MustCompile(`^(on|off|true|false|quorum|-?[0-9.]{1,12} ?([kMGT]?B|[mu]?s|min|h|d)?)$`)

// labelPatch names the settings that a patch changes.
func labelPatch(live, patch Map) modules.Label {
	list := listChanges("", live, patch)
	if more := len(list) - maxNamed; more > 1 {
		list = append(list[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	return modules.VerbUpdate.Of("cluster-wide settings").Because(strings.Join(list, ", "))
}

func listChanges(prefix string, live, patch Map) (list []string) {
	for _, key := range member.SortedNames(patch) {
		if below, isMap := patch[key].(Map); isMap {
			liveBelow, _ := live[key].(map[string]any)
			list = append(list, listChanges(prefix+key+".", liveBelow, below)...)
			continue
		}
		text := strings.TrimPrefix(prefix, "postgresql.parameters.") + key
		before, after := fmt.Sprint(live[key]), fmt.Sprint(patch[key])
		switch {
		case patch[key] == nil:
			text += " removed"
		case strings.Contains(key, ".") || !plainValue.MatchString(after): // a custom setting may be a numeric key
		case plainValue.MatchString(before):
			text += " " + before + " -> " + after
		default:
			text += " = " + after
		}
		list = append(list, text)
	}
	return list
}
