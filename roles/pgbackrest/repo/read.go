package repo

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
	"github.com/pgrun/pgrun/modules"
)

// Read asks pgBackRest what the repositories have. It fails if it can read none of them.
//
// Each of several is asked by itself. pgBackRest takes the encryption of the first for that of all
// (its issue 2291), and one that hangs would hold up the others.
func Read(ctx context.Context, r modules.Reader, c Client) (Stanza, error) {
	numbers, err := configured(ctx, r, c)
	if err != nil {
		return Stanza{}, err
	}
	if len(numbers) < 2 {
		s, err := ask(ctx, r, c, time.Minute)
		return s, errors.Join(err, s.unread())
	}
	answers := make([]chan Stanza, len(numbers))
	for i, number := range numbers {
		answers[i] = make(chan Stanza, 1)
		go func() {
			s, err := ask(ctx, r, c, 20*time.Second, fmt.Sprintf("--repo=%d", number))
			if err != nil {
				silent := State{Number: number}
				silent.Status.Code, silent.Status.Message = stateUnread, err.Error()
				s = Stanza{Repositories: []State{silent}}
			}
			answers[i] <- s
		}()
	}
	var all Stanza
	for i, number := range numbers {
		all.add(number, <-answers[i])
	}
	slices.SortStableFunc(all.Backups, func(a, b Backup) int { return cmp.Compare(a.Timestamp.Stop, b.Timestamp.Stop) })
	return all, errors.Join(ctx.Err(), all.unread())
}

var numbered = regexp.MustCompile(`(?m)^repo([0-9]+)-`)

// configured returns the numbers of this host's repositories.
func configured(ctx context.Context, r modules.Reader, c Client) (numbers []int, err error) {
	text, err := r.ReadFile(ctx, c.Config(), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, found := range numbered.FindAllSubmatch(text, -1) {
		number, _ := strconv.Atoi(string(found[1]))
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers), err
}

func ask(ctx context.Context, r modules.Reader, c Client, within time.Duration, options ...string) (Stanza, error) {
	result, err := r.Query(ctx, c.Command(within, "info", append([]string{"--output=json", ioTimeout}, options...)...))
	if err != nil {
		return Stanza{}, Explain(err)
	}
	s, err := Parse(result.Stdout)
	if err != nil {
		return s, err
	}
	for _, b := range s.Backups { // root writes labels into files, and others can write to the repository
		if !IsLabel(b.Label) {
			return Stanza{}, fmt.Errorf("%.80q is not a valid backup label: somebody has changed backup.info in the repository, so find out who, and put back a trusted copy of that file", b.Label)
		}
	}
	return s, nil
}

// Parse reads the JSON that `pgbackrest info` prints of one stanza.
func Parse(printed []byte) (Stanza, error) {
	// A message may show the beginning of an encrypted file, which is no JSON.
	text := bytes.Map(func(c rune) rune { return max(c, ' ') }, printed)
	var stanzas []Stanza
	if json.Unmarshal(text, &stanzas) != nil || len(stanzas) != 1 {
		return Stanza{}, fmt.Errorf("pgbackrest info printed %.200q", printed)
	}
	return stanzas[0], nil
}

// add takes over what one repository has.
func (s *Stanza) add(number int, from Stanza) {
	s.Name = cmp.Or(s.Name, from.Name)
	for _, known := range from.Archive {
		if known.Database.Repository == number {
			s.Archive = append(s.Archive, known)
		}
	}
	s.Backups = append(s.Backups, slices.DeleteFunc(from.Backups, func(b Backup) bool { return b.Database.Repository != number })...)
	s.Systems = append(s.Systems, slices.DeleteFunc(from.Systems, func(known System) bool { return known.Repository != number })...)
	s.Repositories = append(s.Repositories, slices.DeleteFunc(from.Repositories, func(known State) bool { return known.Number != number })...)
	s.Status.Lock.Backup.Held = s.Status.Lock.Backup.Held || from.Status.Lock.Backup.Held
}

// unread returns why none of the repositories can be read, nil if one can.
func (s Stanza) unread() (err error) {
	for _, state := range s.Repositories {
		if err = state.Err(); err == nil {
			return nil
		}
	}
	return err
}

// Once returns a reader that asks `pgbackrest info` once for each repository, and repeats the answer or the
// failure. It is for one look at a host, not for a wait.
func Once(r modules.Reader) modules.Reader {
	return &once{Reader: r, answers: map[string]func() (*modules.Result, error){}}
}

type once struct {
	modules.Reader
	mu      sync.Mutex
	answers map[string]func() (*modules.Result, error) // by the command
}

func (o *once) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if len(c.Argv) < 2 || !slices.Equal(c.Argv[:2], []string{"pgbackrest", "info"}) {
		return o.Reader.Query(ctx, c)
	}
	key := strings.Join(c.Argv, " ")
	o.mu.Lock()
	answer, asked := o.answers[key]
	if !asked {
		answer = sync.OnceValues(func() (*modules.Result, error) { return o.Reader.Query(ctx, c) })
		o.answers[key] = answer
	}
	o.mu.Unlock() // a repository that hangs does not hold up the others
	return answer()
}

// Tablespace is one that a backup has.
type Tablespace struct {
	OID      uint32 `json:"oid"`
	Location string `json:"destination"`
}

// Tablespaces returns those of a backup. pgBackRest tells them only of a backup that is named.
func Tablespaces(ctx context.Context, r modules.Reader, c Client, of Backup) ([]Tablespace, error) {
	has, err := ask(ctx, r, c, 5*time.Minute, fmt.Sprintf("--repo=%d", of.Database.Repository), "--set="+of.Label)
	if err != nil {
		return nil, err
	}
	for _, b := range has.Backups {
		if b.Label != of.Label {
			continue
		}
		for i, s := range b.Tablespaces { // root makes these folders, and others can write to the repository
			if b.Tablespaces[i].Location = path.Clean(s.Location); !path.IsAbs(s.Location) {
				return nil, fmt.Errorf("the backup %s has a tablespace in %q, which is not an absolute folder: "+
					"use `pgbackrest restore` by hand, with --tablespace-map", b.Label, s.Location)
			}
		}
		return b.Tablespaces, nil
	}
	return nil, fmt.Errorf("pgbackrest info does not list the backup %s any more", of.Label)
}

// Removed returns the label of a backup, or of one that it rests on, if the repository has no folder
// for it; "" if all are there. `pgbackrest info` reads only the list of backups.
func Removed(ctx context.Context, r modules.Reader, c Client, b Backup) (string, error) {
	a := archive{Reader: r, client: c}
	text, err := a.ask(ctx, b.Database.Repository, "repo-ls", "backup/"+c.Stanza)
	if err != nil {
		return "", err
	}
	for _, label := range append(slices.Clone(b.Reference), b.Label) {
		if !slices.Contains(strings.Fields(text), label) {
			return label, nil
		}
	}
	return "", nil
}
