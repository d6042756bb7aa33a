package release

import (
	"encoding/json"
	"testing"
)

func TestRecordIsWrittenInTheCurrentFormat(t *testing.T) {
	for stored, want := range map[string]Format{`{}`: 0, `{"format":8}`: 8, `{"format":9}`: 9} {
		var record struct {
			Format Format `json:"format"`
		}
		if err := json.Unmarshal([]byte(stored), &record); err != nil || record.Format != want {
			t.Errorf("%s has format %d: %v", stored, record.Format, err)
		}
		if text, err := json.Marshal(record); err != nil || string(text) != `{"format":8}` {
			t.Errorf("%s is written as %s: %v", stored, text, err)
		}
	}
}
