package controldata

import (
	"reflect"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/modules/fake"
)

const replica = `pg_control version number:            1700
Database system identifier:           7400000000000000001
Database cluster state:               shut down in recovery
pg_control last modified:             Sun Dec 27 12:00:00 2026
Latest checkpoint location:           1/3000028
Latest checkpoint's REDO location:    1/2000028
Latest checkpoint's TimeLineID:       2
Latest checkpoint's PrevTimeLineID:   1
Latest checkpoint's NextXID:          0:741
Minimum recovery ending location:     1/30000A0
Min recovery ending loc's timeline:   3
max_connections setting:              200
max_prepared_xacts setting:           0
max_locks_per_xact setting:           128
Bytes per WAL segment:                16777216
Data page checksum version:           1
`

func TestRead(t *testing.T) {
	h := fake.New()
	h.Say(replica, "/bin17/pg_controldata", "/data")
	got, err := Read(t.Context(), h, "/bin17", "/data")
	if err != nil {
		t.Fatal(err)
	}
	want := Control{
		System: "7400000000000000001", State: ShutDownInRecovery, Checkpoint: 0x1_03000028, Timeline: 2, NextXID: "0:741",
		MinRecovery: 0x1_030000A0, MinRecoveryTimeline: 3, SegmentBytes: 16 << 20, Checksums: true,
		Redo:     0x102000028,
		Settings: map[string]int{"max_connections": 200, "max_prepared_transactions": 0, "max_locks_per_transaction": 128},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v\nwant %+v", got, want)
	}
}

func TestReadRefusesAnotherLanguage(t *testing.T) {
	h := fake.New()
	h.Say("Datenbanksystemidentifikation: 7\n", "/bin17/pg_controldata")
	_, err := Read(t.Context(), h, "/bin17", "/data")
	if err == nil {
		t.Fatal("no error")
	}
	if !strings.Contains(err.Error(), "no system identifier") {
		t.Error(err)
	}
}
