package journalkey

import (
	"encoding/json"

	"github.com/pgrun/pgrun/runner"
)

// migrateRestore builds the procedure state for a restore begun by an earlier pgrun release. Such releases stored only
// the restore's own data, without the fields common to all procedures.
func migrateRestore(data []byte) (*runner.Journal, error) {
	var plan struct {
		Target             string
		Replaced, Followed bool
	}
	err := json.Unmarshal(data, &plan)
	j := &runner.Journal{Procedure: "restore", Step: "prepare"}
	j.What = "the cluster is being restored (" + plan.Target + ")"
	switch {
	case plan.Followed:
		j.Step = "finish"
	case plan.Replaced:
		j.Step = "restore"
	}
	return j, err
}
