package argspec

import (
	"os"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/ansible/value"
)

func TestSameAsAnsible(t *testing.T) {
	text, err := os.ReadFile("testdata/ansible.yml")
	if err != nil {
		t.Fatal(err)
	}
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	for _, row := range value.Typed(document.Content[0], nil).Content {
		options := value.Set(value.Map(), "x", value.Get(row, "spec"))
		for _, verdict := range []string{"valid", "invalid"} {
			for _, n := range value.Get(row, verdict).Content {
				if faults := Check(options, value.Set(value.Map(), "x", n)); (faults == nil) != (verdict == "valid") {
					t.Errorf("line %d: %s is %s, but the faults are %v", row.Line, value.JSON(n), verdict, faults)
				}
			}
		}
	}
}
