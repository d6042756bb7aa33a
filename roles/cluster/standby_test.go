package cluster_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/internal/pg/pguri"
)

func TestParseSource(t *testing.T) {
	for uri, want := range map[string]pguri.Source{
		"postgresql://10.0.0.5":                      {Hosts: []string{"10.0.0.5"}, Port: 5432, SSLMode: "prefer"},
		"postgres://Old-DB.example.com:5433/app":     {Hosts: []string{"Old-DB.example.com"}, Port: 5433, SSLMode: "prefer"},
		"postgresql://a:6000,b:6000?sslmode=require": {Hosts: []string{"a", "b"}, Port: 6000, SSLMode: "require"},
		"postgresql://[fd00::1],[fd00::2]:5433/":     {Hosts: []string{"fd00::1", "fd00::2"}, Port: 5433, SSLMode: "prefer"},
	} {
		got, err := pguri.ParseSource(uri)
		if err != nil {
			t.Errorf("%s: %v", uri, err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v", uri, got)
		}
	}
}

func TestParseSourceRefuses(t *testing.T) {
	for uri, want := range map[string]string{
		"host=old":                         "postgresql://HOST",
		"postgresql://":                    "invalid host name or address",
		"postgresql://me:hush@old":         "leave out the user",
		"postgresql://old?password=hush":   "only option",
		"postgresql://a:1,b:2":             "same port",
		"postgresql://old:99999":           "port",
		"postgresql://fd00::1":             "brackets",
		"postgresql://old user=x":          "invalid host name or address",
		"postgresql://old?sslmode=disable": `is not supported: use "prefer"`,
	} {
		_, err := pguri.ParseSource(uri)
		if err == nil {
			t.Fatalf("%s is taken", uri)
		}
		if !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") {
			t.Errorf("%s: %v", uri, err)
		}
	}
}
