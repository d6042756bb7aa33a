package majorupgrade

import "testing"

func TestRaiseNumberKeepsTheRestAndNeverLowers(t *testing.T) {
	for before, want := range map[string]string{
		`{"a":{"m":1e3,"n":"128"},"pause":true}`: `{"a":{"m":1e3,"n":"256"},"pause":true}`,
		`{"a": {"n": 64}}`:                       `{"a":{"n":"256"}}`,
		`{"a":{"n":"256"}}`:                      "",
		`{"a":{"n": 1024 }}`:                     "",
		`{"a":null}`:                             "",
		``:                                       "",
	} {
		got, err := raiseNumber([]byte(before), 256, "a", "n")
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != want {
			t.Errorf("%s: got %s, want %s", before, got, want)
		}
	}
	if _, err := raiseNumber([]byte(`{"a":7}`), 256, "a", "n"); err == nil {
		t.Error("a number passes as an object")
	}
}
