package settings

import "testing"

func TestLabelNamesSettingsAndShowsOnlyPlainValues(t *testing.T) {
	live := Map{"ttl": 30, "postgresql": map[string]any{"parameters": map[string]any{
		"work_mem": "4MB", "jit": "off", "archive_command": "push --key=old", "app.pin": "1234",
	}}}
	patch := Map{"ttl": 60, "postgresql": Map{"parameters": Map{
		"work_mem": "16MB", "jit": nil, "archive_command": "push --key=new", "app.pin": "5678", "random_page_cost": 1.37,
	}}}
	const want = "app.pin, archive_command, jit removed, random_page_cost = 1.37, work_mem 4MB -> 16MB, ttl 30 -> 60"
	if got := labelPatch(live, patch).Reason; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
