package scaffold

import (
	"strings"
	"testing"
)

func acceptAny([]byte) error { return nil }

func TestAskRepeatsAQuestionAfterABadAnswer(t *testing.T) {
	const hosts = "10.1.0.1,10.1.0.2,10.1.0.3,10.1.0.4,10.1.0.5"
	first := strings.Join([]string{"referenc", "reference", "10.1.0.1", "10.1.0.5" + hosts[8:], hosts,
		"", "10.1.0.5", "10.1.0.9", "10.1.0", "", "", ""}, "\n")
	answers := first + strings.Join([]string{"", "orders", "shop", "", "nas", "10.1.0.1", "10.1.0.6", ""}, "\n")
	var out strings.Builder
	got, err := Ask(strings.NewReader(answers), &out, false, acceptAny)
	want := Cluster{Topology: "reference", Hosts: hosts, User: "admin", Address: "10.1.0.9", Networks: "10.1.0.0/24"}
	want.Name, want.Database, want.Backup.Target = "orders", "shop", "10.1.0.6"
	if err != nil || got != want {
		t.Errorf("%+v, %v\n%s", got, err, &out)
	}
	if text := out.String(); strings.Count(text, "invalid answer") != 9 || strings.Contains(text, ": --") {
		t.Error(text)
	}
	for i := range len(answers) {
		if got, err := Ask(strings.NewReader(answers[:i]), &out, false, acceptAny); err == nil {
			t.Errorf("the input ends after %q: %+v", answers[:i], got)
		}
	}
}

// A source has its databases, and production has its backup host.
func TestAskSkipsWhatIsKnown(t *testing.T) {
	var out strings.Builder
	got, err := Ask(strings.NewReader("production\n\nnone\n\n\n\norders\n"), &out, true, acceptAny)
	if err != nil || got.Name != "orders" || got.Address != "none" {
		t.Errorf("%+v, %v\n%s", got, err, &out)
	}
}
