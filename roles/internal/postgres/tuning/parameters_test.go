package tuning

import (
	"strings"
	"testing"
)

func TestElementsOfAList(t *testing.T) {
	for value, want := range map[string]string{
		`"$user", public`: "$user|public", `a,b , c`: "a|b|c", `"old, public"`: "old, public",
		`"a""b", c`: `a"b|c`, `"$user" , app`: "$user|app", `"a" `: "a", "": "",
	} {
		if got := strings.Join(Elements("search_path", value), "|"); got != want {
			t.Errorf("%s: %s, want %s", value, got, want)
		}
	}
}
