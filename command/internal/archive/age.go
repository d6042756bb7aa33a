package archive

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/pgrun/pgrun/internal/change/revision"
)

// AddAges dates the files of a collected archive. previous is the last archive of the same directory, or an empty one.
// Whoever goes back from that one wants to, so the result is never older.
func (a *Archive) AddAges(previous *Archive) {
	if previous.Changed > time.Now().Unix() { // a wrong time must not outlive its file
		previous = &Archive{}
	}
	checkout, places := revision.OpenCheckout(a.root), slices.Clone(a.Sources)
	a.Ages, a.Changed = map[string]revision.Age{}, previous.Changed
	for name, content := range a.Files {
		age, before := checkout.FindAge(name), previous.Ages[name]
		if age.Changed < before.Changed && !bytes.Equal(content, previous.Files[name]) {
			age.Changed = checkout.FindModificationTime(name)
		}
		age = revision.Age{Changed: max(age.Changed, before.Changed), Committed: max(age.Committed, before.Committed)}
		a.Ages[name], a.Changed = age, max(a.Changed, age.Changed)
		if dir := filepath.Dir(name); dir != "." && !slices.Contains(places, dir) {
			places = append(places, dir)
		}
	}
	a.Changed = max(a.Changed, checkout.FindCommitTime(places...))
}

// ErrOlder means that an archive would undo a change that it cannot know of.
var ErrOlder = errors.New("it is older than the inventory of this instance")

// refuseIfOlder compares an archive with the one that is in use.
func (a *Archive) refuseIfOlder(present *Archive) error {
	all := maps.Clone(present.Files)
	maps.Copy(all, a.Files)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		content, isOffered := a.Files[name]
		former, isPresent := present.Files[name]
		own, other, subject := a.Ages[name], present.Ages[name], name
		switch whole := (revision.Age{Changed: a.Changed}); {
		case !isOffered:
			own, subject = whole, "it has no "+name+","
		case !isPresent:
			own, other, subject = whole, revision.Age{Changed: present.Changed}, "it still has "+name+","
		case bytes.Equal(content, former):
			continue
		}
		if proof := own.ProveOlder(other); proof != "" {
			return fmt.Errorf("%w: %s %s. Update the checkout, as with git pull, and pack and upload the inventory again. "+
				"To undo a change, edit the current files, or use git revert", ErrOlder, subject, proof)
		}
	}
	return nil
}
