package repo

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

// codeWrite is the code of a file that could not be written. pgBackRest does not always say why.
const codeWrite = 64

var errorLine = regexp.MustCompile(`ERROR: \[(\d{1,3})\]: (.*)`)

// Failure returns the last error in the log of a backup, nil if it has none. Those before it are of
// tries that another one followed.
func Failure(log, stanza string) error {
	all := errorLine.FindAllStringSubmatch(log, -1)
	if all == nil {
		return nil
	}
	said := all[len(all)-1][2]
	code, err := strconv.Atoi(all[len(all)-1][1])
	if err != nil {
		return err
	}
	if code == codeWrite || strings.Contains(said, "No space left on device") {
		return modules.Hint(errors.New(said), "see with `df -h` whether the disk of the repository is full. If it is, make it bigger, or, if there are several full backups, delete the oldest with all that depends on it: "+
			"`pgbackrest expire --stanza=%[1]s --set=LABEL` as postgres (`pgbackrest info --stanza=%[1]s` lists them). "+
			"With a lower pgbackrest.keep_days they go earlier, after the next backup", stanza)
	}
	if known := explain(code, said); known != nil {
		return known
	}
	return errors.New(said)
}
