package procfs

import "testing"

func TestParseSocketOfIPv6(t *testing.T) {
	for text, want := range map[string]string{
		"000000FD000000000000000020000000:1388": "[fd00::20]:5000",
		"0000000000000000FFFF00001400000A:1388": "10.0.0.20:5000",
	} {
		if got := parseSocket(text).String(); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}
