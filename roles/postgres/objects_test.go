package postgres

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/pgrun/pgrun/config"
)

func parseSection(t *testing.T, text string) *Role {
	t.Helper()
	r := New().(*Role)
	if err := config.DecodeText(text, r); err != nil {
		t.Fatal(err)
	}
	return r
}

// The compiler checks this for the other types, which are converted as a whole.
func TestEveryKeyOfADatabaseIsPassedOn(t *testing.T) {
	d := Database{
		Extensions: []Extension{{Name: "citext"}}, Grants: []Grant{{To: "app"}}, Settings: map[string]any{"jit": "off"},
		Schemas: []Schema{{Name: "billing"}},
	}
	given := reflect.ValueOf(&d).Elem()
	for field, value := range given.Fields() {
		if value.Kind() == reflect.String {
			value.SetString(field.Name)
		}
	}
	got := reflect.ValueOf(d.toObject())
	for field, value := range given.Fields() {
		if value.IsZero() || fmt.Sprint(got.FieldByName(field.Name)) != fmt.Sprint(value) {
			t.Errorf("%s is %v, and became %v", field.Name, value, got.FieldByName(field.Name))
		}
	}
}
