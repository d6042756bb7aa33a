package revision

import (
	"slices"
)

// Reversal is a change that undoes a revision from another directory.
type Reversal struct {
	Key string
	By  Origin
	// WasExtraVar is set if the revision had the value from -e, so that no checkout has it.
	WasExtraVar bool
	// Proofs say why each file of the key is older than the revision. Without them, the reversal may be wanted.
	Proofs []string
}

// FindReversals returns the changes with which a run would undo the work of others. It leaves out what is evidently
// wanted: a value of -e, and one from a checkout that contains the commit that it undoes.
func (c Comparison) FindReversals(run Origin, log Log, checkout *Checkout) (found []Reversal) {
	for _, key := range c.listKeys() {
		if !c.isChanged(key) || c.Keys.leaves[key].file == extraVars {
			continue
		}
		replaced, by, isReturn := c.findReplacement(key, run, log)
		if by.ID == "" || checkout.containsCommit("HEAD", replaced.Commit.Hash) {
			continue
		}
		r := Reversal{Key: key, By: by, WasExtraVar: c.State.Values[key].File == extraVars}
		var proofs []string
		if by.Time.Before(run.Time) { // or else a clock is wrong
			proofs = collectProofs(checkout, c.listFiles(key), by, replaced.Commit)
		}
		if isReturn {
			r.Proofs = proofs
		}
		// An old file with a value that is not remembered may be from before the first record, or a change that waited.
		if isReturn || len(proofs) > 0 {
			found = append(found, r)
		}
	}
	return found
}

// findReplacement returns the last revision from another directory that has changed a key since the key had the
// inventory's value, and whether it is known to have had that value.
func (c Comparison) findReplacement(key string, run Origin, log Log) (last Replacement, by Origin, isReturn bool) {
	history := c.State.Replaced[key]
	if len(history) == 0 && len(log) > 0 && !log[0].hasSameDirectory(run) {
		return last, log[0].Origin, false
	}
	for _, r := range slices.Backward(history) {
		i := slices.IndexFunc(log, func(revision Revision) bool { return revision.ID == r.By })
		if by.ID == "" && i >= 0 && !log[i].hasSameDirectory(run) {
			last, by = r, log[i].Origin
		}
		if c.hasValue(key, r.Old) {
			return last, by, true
		}
	}
	return last, by, false
}

func collectProofs(checkout *Checkout, files []string, by Origin, value Commit) (proofs []string) {
	for _, file := range files {
		proof := checkout.proveOlder(file, by.Time, value)
		if proof == "" {
			return nil
		}
		proofs = append(proofs, proof)
	}
	return proofs
}

// listFiles returns the files in which somebody could have changed a key from its recorded value. It returns none if
// the change may have come from elsewhere.
func (c Comparison) listFiles(key string) []string {
	l, recorded := c.Keys.leaves[key], c.State.Values[key]
	if l.isExternal || l.file == extraVars {
		return nil
	}
	if l.include != "" && l.include == recorded.Include { // git pull renews the inventory, but not secrets/
		return []string{l.include}
	}
	files := append([]string{l.file, l.include, recorded.File}, l.others...)
	if l.file != recorded.File {
		files = append(files, c.Keys.hostFile) // the host may have left the group that sets the key
	}
	slices.Sort(files)
	return slices.DeleteFunc(slices.Compact(files), func(file string) bool { return file == "" || file == extraVars })
}
