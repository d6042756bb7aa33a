package release

import (
	"encoding/json"
	"testing"
)

func TestRecordIsWrittenInTheCurrentFormat(t *testing.T) {
	for _, stored := range []string{`{}`, `{"format":8}`, `{"format":9}`} {
		var record struct {
			Format Format `json:"format"`
		}
		if err := json.Unmarshal([]byte(stored), &record); err != nil {
			t.Errorf("%s: %v", stored, err)
		}
		if text, err := json.Marshal(record); err != nil || string(text) != `{"format":8}` {
			t.Errorf("%s is written as %s: %v", stored, text, err)
		}
	}
}
