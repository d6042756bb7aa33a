package scaffold

import (
	"strings"
	"testing"
)

func TestAskRepeatsAQuestionAfterABadAnswer(t *testing.T) {
	const hosts = "10.1.0.1,10.1.0.2,10.1.0.3,10.1.0.4,10.1.0.5"
	answers := strings.Join([]string{"referenc", "reference", "10.1.0.1", "10.1.0.5" + hosts[8:], hosts,
		"", "10.1.0.5", "10.1.0.9", "10.1.0", "", "", ""}, "\n")
	var out strings.Builder
	got, err := Ask(strings.NewReader(answers), &out)
	want := Cluster{Topology: "reference", Hosts: hosts, User: "admin", Address: "10.1.0.9", Networks: "10.1.0.0/24"}
	if err != nil || got != want {
		t.Errorf("%+v, %v\n%s", got, err, &out)
	}
	if text := out.String(); strings.Count(text, "invalid answer") != 6 || strings.Contains(text, "--hosts") ||
		strings.Count(text, "; no backups") != 4 || !strings.Contains(text, "backup1 (backup)") {
		t.Error(text)
	}
	for i := range len(answers) {
		if _, err := Ask(strings.NewReader(answers[:i]), &out); err == nil {
			t.Errorf("no error when the input ends after %q", answers[:i])
		}
	}
}
