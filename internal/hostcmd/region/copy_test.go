package region

import (
	"os"
	"strings"
	"testing"
)

func TestTheProgressOfACopyStaysOutOfTheLog(t *testing.T) {
	var log strings.Builder
	filter := &progressFilter{log: &log, file: t.TempDir() + "/size"}
	for _, part := range []string{
		"   12/30000 kB (0%), 0/1 tablespace\n30100/301", "00 Ko (100%), 0/1 tablespace\npg_basebackup: ", "error: full\n",
	} {
		if _, err := filter.Write([]byte(part)); err != nil {
			t.Fatal(err)
		}
	}
	if total, _ := os.ReadFile(filter.file); string(total) != "30100" || log.String() != "pg_basebackup: error: full\n" {
		t.Errorf("the total is %q, and the log %q", total, log.String())
	}
}
