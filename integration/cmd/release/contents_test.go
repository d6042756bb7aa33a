package main

import "testing"

func TestDebianVersion(t *testing.T) {
	for module, want := range map[string]string{
		"(devel)":                              "0.0.0~0",
		"v0.0.0-20260101000000-0123456789ab":   "0.0.0~20260101000000.0123456789ab",
		"v1.2.3-rc.1":                          "1.2.3~rc.1",
		"v1.2.3":                               "1.2.3",
		"v1.2.3+dirty":                         "1.2.3+dirty",
		"v1.2.4-0.20260101000000-0123456789ab": "1.2.4~0.20260101000000.0123456789ab",
	} {
		if got := debianVersion(module); got != want {
			t.Errorf("%s: got %s, want %s", module, got, want)
		}
	}
}
