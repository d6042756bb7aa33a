package dcsvalue

import (
	"strings"
	"testing"
	"time"
)

func TestARecordKeepsAllOtherSettings(t *testing.T) {
	for before, want := range map[string]string{
		`{"n":9007199254740993}`:                      `{"n":9007199254740993,"pgrun":{"slot_gaps":{"a":"x","b":"x"}}}`,
		`{"pgrun":null}`:                              `{"pgrun":{"slot_gaps":{"a":"x","b":"x"}}}`,
		`{"pgrun":{"epoch":1,"slot_gaps":{"c":"y"}}}`: `{"pgrun":{"epoch":1,"slot_gaps":{"a":"x","b":"x","c":"y"}}}`,
	} {
		got, err := AddSlotGaps([]byte(before), []string{"a", "b"}, "x", time.Unix(0, 0))
		if err != nil {
			t.Fatal(err)
		}
		if want = strings.ReplaceAll(want, `"x"`, `"x at 1970-01-01 00:00Z"`); string(got) != want {
			t.Errorf("%s became %s, want %s", before, got, want)
		}
	}
}
