package audit

import (
	"bytes"
	"slices"
	"testing"

	"gopkg.in/yaml.v3"
)

// An unquoted comma would cut a title short, and make a key of the rest.
func TestCatalogIsWellFormed(t *testing.T) {
	strict := yaml.NewDecoder(bytes.NewReader(catalog))
	strict.KnownFields(true)
	if err := strict.Decode(&[]Check{}); err != nil {
		t.Fatal(err)
	}
	for i, c := range Checks() {
		if err := yaml.Unmarshal([]byte(c.Inventory), &yaml.Node{}); err != nil {
			t.Errorf("%s: %v", c.ID, err)
		}
		isFixComputed := len(c.Settings) > 0 || c.ID == "4.8" || c.ID == "plain-secrets"
		if slices.Index(IDs(), c.ID) != i || c.Title == "" || !c.Manual && !isFixComputed && c.Fix == (Fix{}) {
			t.Errorf("a duplicate, or no title or fix: %+v", c)
		}
	}
}
