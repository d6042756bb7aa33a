package config

import (
	"reflect"

	"github.com/pgrun/pgrun/internal/base/redact"
)

// SecretsIn returns the values of all Secrets in v. It also returns plain strings that look secret, such as an
// encryption key in a server setting, which a diff would otherwise show.
func SecretsIn(v any) []string {
	s := secretSearch{seen: map[visit]bool{}}
	s.walkValue(reflect.ValueOf(v))
	return s.found
}

type secretSearch struct {
	seen  map[visit]bool
	found []string
}

// visit identifies a pointer that was already followed. It includes the type, because a struct and its first field have
// the same address.
type visit struct {
	address uintptr
	of      reflect.Type
}

func (s *secretSearch) walkValue(v reflect.Value) {
	if !v.IsValid() {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		s.walkPointer(v)
	case reflect.Interface:
		s.walkValue(v.Elem())
	case reflect.String:
		for _, value := range redact.FindInText(v.String()) {
			s.addCandidate(value)
		}
	case reflect.Struct:
		if hasType[Secret](v) {
			s.collectSecret(v)
			return
		}
		for i := range v.NumField() {
			s.walkValue(v.Field(i))
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			s.walkValue(v.Index(i))
		}
	case reflect.Map:
		for entries := v.MapRange(); entries.Next(); {
			s.walkValue(entries.Key())
			s.walkValue(entries.Value())
			s.collectByKey(entries.Key(), entries.Value())
		}
	}
}

// collectByKey collects a string value if its map key looks like the name of a secret.
func (s *secretSearch) collectByKey(key, value reflect.Value) {
	if value.Kind() == reflect.Interface {
		value = value.Elem()
	}
	if key.Kind() == reflect.String && value.Kind() == reflect.String && redact.SoundsSecret(key.String()) {
		s.addCandidate(value.String())
	}
}

// addCandidate records a string as a possible secret. It skips short strings, which could also occur in unrelated
// output.
func (s *secretSearch) addCandidate(text string) {
	if len(text) >= redact.MinSecret {
		s.found = append(s.found, text)
	}
}

func (s *secretSearch) walkPointer(v reflect.Value) {
	if at := (visit{v.Pointer(), v.Type()}); !v.IsNil() && !s.seen[at] {
		s.seen[at] = true
		s.walkValue(v.Elem())
	}
}

// collectSecret records the value of a Secret. It avoids reflect.Value.Interface, which panics on an unexported field.
func (s *secretSearch) collectSecret(v reflect.Value) {
	if value := v.Field(0); !value.IsNil() && value.Elem().Len() > 0 {
		s.found = append(s.found, value.Elem().String())
	}
}
