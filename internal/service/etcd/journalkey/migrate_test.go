package journalkey

import (
	"testing"

	"github.com/pgrun/pgrun/internal/service/etcd/api"
)

func TestARestoreWithoutAHeaderIsContinued(t *testing.T) {
	for stored, want := range map[string]string{
		`{"target": "the end of the archive"}`:                                     "prepare",
		`{"target": "the end of the archive", "replaced": true}`:                   "restore",
		`{"target": "the end of the archive", "replaced": true, "followed": true}`: "finish",
	} {
		j, err := parseState(api.KeyValue{Value: []byte(stored)}, true, nil)
		if err != nil {
			t.Fatal(err)
		}
		if j.Procedure != "restore" || j.Step != want || string(j.Data) != stored {
			t.Errorf("%s: %+v", stored, j)
		}
	}
}
