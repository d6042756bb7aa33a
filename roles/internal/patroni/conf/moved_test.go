package conf

import (
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

func TestMovedParameterDoesNotLookRemoved(t *testing.T) {
	const kept = Written + "postgresql:\n  parameters:\n    both: a\n"
	const shared = "bootstrap:\n  dcs:\n    postgresql:\n      parameters: {both: a, work_mem: 16MB}\n"
	h := fake.New()
	h.Put(Path, kept+"    gone: b\n    work_mem: 4MB\n")
	change, err := Step([]byte(kept+shared)).Check(t.Context(), h)
	if err != nil {
		t.Fatal(err)
	}
	const want = kept + "    gone: b\n    work_mem: 4MB  # replaced by the cluster-wide setting 16MB\n"
	if string(change.Before) != want || string(change.After) != kept {
		t.Errorf("before:\n%s\nafter:\n%s", change.Before, change.After)
	}
}
