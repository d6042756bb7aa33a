package pgbouncer

import "testing"

func TestVersionsWithAdvisories(t *testing.T) {
	for version, want := range map[string]bool{
		"1.22.0-1build4": true, "1.24.1-1": true, "1.24.1-1+deb13u2": true, "1.26.0-1.pgdg13+1": true,
		"1.24.1-1+deb13u3": false, "1.24.1-1+deb13u10": false, "1.26.1-1.pgdg13+1": false, "1.27.0-1": false, "": false,
	} {
		if got := hasAdvisories(version); got != want {
			t.Errorf("%q: %t, want %t", version, got, want)
		}
	}
}
