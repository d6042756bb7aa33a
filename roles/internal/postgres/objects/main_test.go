package objects_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/postgres"
)

func TestMain(m *testing.M) {
	objects.Fixtures.Section = parseSection
	objects.Fixtures.Server = postgres.Server{Bin: "/bin", Data: "/data"}
	m.Run()
}

// parseSection reads the inventory's text. The fields have the same names in both packages.
func parseSection(t *testing.T, text string) *objects.Wanted {
	t.Helper()
	role := postgres.New()
	if err := config.DecodeText(text, role); err != nil {
		t.Fatal(err)
	}
	fields, err := json.Marshal(role)
	if err != nil {
		t.Fatal(err)
	}
	fields = bytes.ReplaceAll(fields, []byte(`"Password":`), []byte(`"Hidden":`)) // JSON does not carry a secret
	var wanted objects.Wanted
	if err := json.Unmarshal(fields, &wanted); err != nil {
		t.Fatal(err)
	}
	return &wanted
}
