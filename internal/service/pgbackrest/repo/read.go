package repo

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules"
)

// Read runs `pgbackrest info` for all repositories. It fails only if none of them is readable.
//
// Each repository is queried separately. In a combined query, pgBackRest applies the first repository's encryption
// settings to all of them (pgBackRest issue 2291), and a hanging repository would block the others.
func Read(ctx context.Context, r modules.Reader, c Client) (Stanza, error) {
	return ReadExcept(ctx, r, c, nil)
}

// ReadExcept is like Read, but does not wait for the repositories with the given numbers, whose hosts are down.
func ReadExcept(ctx context.Context, r modules.Reader, c Client, down []int) (Stanza, error) {
	numbers, err := configuredRepos(ctx, r, c)
	if err != nil {
		return Stanza{}, err
	}
	if len(numbers) < 2 && len(down) > 0 {
		return Stanza{}, errHostDown
	}
	if len(numbers) < 2 {
		s, err := queryInfo(ctx, r, c, time.Minute)
		return s, errors.Join(err, s.allUnreadableError())
	}
	answers := make([]chan Stanza, len(numbers))
	for i, number := range numbers {
		answers[i] = make(chan Stanza, 1)
		go func() {
			s, err := Stanza{}, errHostDown
			if !slices.Contains(down, number) {
				s, err = queryInfo(ctx, r, c, 20*time.Second, fmt.Sprintf("--repo=%d", number))
			}
			if err != nil {
				silent := State{Number: number}
				silent.Status.Code, silent.Status.Message = stateUnreadable, err.Error()
				s = Stanza{Repositories: []State{silent}}
			}
			answers[i] <- s
		}()
	}
	var all Stanza
	for i, number := range numbers {
		all.mergeRepo(number, <-answers[i])
	}
	slices.SortStableFunc(all.Backups, func(a, b Backup) int { return cmp.Compare(a.Timestamp.Stop, b.Timestamp.Stop) })
	return all, errors.Join(ctx.Err(), all.allUnreadableError())
}

var errHostDown = errors.New("its host is down")

var repoOption = regexp.MustCompile(`(?m)^repo([0-9]+)-`)

// configuredRepos returns the numbers of this host's repositories.
func configuredRepos(ctx context.Context, r modules.Reader, c Client) (numbers []int, err error) {
	text, err := modules.ReadOptional(ctx, r, c.Config(), 0)
	for _, found := range repoOption.FindAllSubmatch(text, -1) {
		number, _ := strconv.Atoi(string(found[1]))
		numbers = append(numbers, number)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers), err
}

func queryInfo(ctx context.Context, r Querier, c Client, timeout time.Duration, options ...string) (Stanza,
	error) {
	result, err := r.Query(ctx, c.Command(timeout, "info", append([]string{"--output=json", ioTimeout}, options...)...))
	if err != nil {
		return Stanza{}, Explain(err)
	}
	s, err := Parse(result.Stdout)
	if err != nil {
		return s, err
	}
	// labels are untrusted: other users can write to the repository, and root writes labels into files
	for _, b := range s.Backups {
		if !IsLabel(b.Label) {
			return Stanza{}, fmt.Errorf("%.80q is not a valid backup label: somebody has changed backup.info in the "+
				"repository. Find out who, and restore a trusted copy of that file", b.Label)
		}
	}
	return s, nil
}

// Parse parses the JSON output of `pgbackrest info` for one stanza.
func Parse(printed []byte) (Stanza, error) {
	// A message may quote the start of an encrypted file, which is not valid JSON.
	text := bytes.Map(func(c rune) rune { return max(c, ' ') }, printed)
	var stanzas []Stanza
	if json.Unmarshal(text, &stanzas) != nil || len(stanzas) != 1 {
		return Stanza{}, fmt.Errorf("unexpected output from pgbackrest info: %.200q", printed)
	}
	stanzas[0].fillSizes()
	return stanzas[0], nil
}

// mergeRepo adds the contents of one repository to s.
func (s *Stanza) mergeRepo(number int, from Stanza) {
	s.Name = cmp.Or(s.Name, from.Name)
	for _, known := range from.Archive {
		if known.Database.Repository == number {
			s.Archive = append(s.Archive, known)
		}
	}
	s.Backups = append(s.Backups, slices.DeleteFunc(from.Backups,
		func(b Backup) bool { return b.Database.Repository != number })...)
	s.Systems = append(s.Systems, slices.DeleteFunc(from.Systems,
		func(known System) bool { return known.Repository != number })...)
	s.Repositories = append(s.Repositories, slices.DeleteFunc(from.Repositories,
		func(known State) bool { return known.Number != number })...)
	s.Status.Lock.Backup.Held = s.Status.Lock.Backup.Held || from.Status.Lock.Backup.Held
}

// allUnreadableError returns an error if no repository is readable.
func (s Stanza) allUnreadableError() (err error) {
	for _, state := range s.Repositories {
		if err = state.Err(); err == nil {
			return nil
		}
	}
	return err
}

// Once returns a reader that lists the backups and the archive's directories once per repository, and caches the result
// or error. Use it for a single inspection of a host, not for polling.
func Once(r modules.Reader) modules.Reader {
	return &cachingReader{Reader: r, answers: map[string]func() (*modules.Result, error){}}
}

type cachingReader struct {
	modules.Reader
	mu      sync.Mutex
	answers map[string]func() (*modules.Result, error) // keyed by command line
}

// isOverview reports whether a command lists the backups, or an archive's directories.
func isOverview(argv []string) bool {
	if len(argv) < 2 || argv[0] != "pgbackrest" {
		return false
	}
	isArchive, _ := path.Match("archive/*/*", argv[len(argv)-1])
	return argv[1] == "info" || isArchive || strings.HasPrefix(argv[len(argv)-1], "backup/")
}

func (o *cachingReader) Query(ctx context.Context, c modules.Command) (*modules.Result, error) {
	if !isOverview(c.Argv) {
		return o.Reader.Query(ctx, c)
	}
	key := strings.Join(c.Argv, " ")
	o.mu.Lock()
	answer, asked := o.answers[key]
	if !asked {
		answer = sync.OnceValues(func() (*modules.Result, error) { return o.Reader.Query(ctx, c) })
		o.answers[key] = answer
	}
	o.mu.Unlock() // a hanging repository must not block the others
	return answer()
}

// Tablespace is a tablespace in a backup.
type Tablespace struct {
	OID      uint32 `json:"oid"`
	Location string `json:"destination"`
}

// Tablespaces returns a backup's tablespaces. pgBackRest lists them only for a backup selected with --set.
func Tablespaces(ctx context.Context, r modules.Reader, c Client, of Backup) ([]Tablespace, error) {
	has, err := queryInfo(ctx, r, c, 5*time.Minute, fmt.Sprintf("--repo=%d", of.Database.Repository), "--set="+of.Label)
	if err != nil {
		return nil, err
	}
	for _, b := range has.Backups {
		if b.Label != of.Label {
			continue
		}
		// paths are untrusted: other users can write to the repository, and root creates these directories
		for i, s := range b.Tablespaces {
			if b.Tablespaces[i].Location = path.Clean(s.Location); !path.IsAbs(s.Location) {
				return nil, modules.Hint(
					fmt.Errorf("the backup %s has a tablespace in %q, which is not an absolute path", b.Label, s.Location),
					"use `pgbackrest restore` by hand, with --tablespace-map")
			}
		}
		return b.Tablespaces, nil
	}
	return nil, fmt.Errorf("pgbackrest info does not list the backup %s any more", of.Label)
}

// DamagedFiles returns the files of a backup that have pages with wrong checksums, relative to the data directory.
func DamagedFiles(ctx context.Context, r modules.Reader, c Client, of Backup) ([]string, error) {
	has, err := queryInfo(ctx, r, c, time.Minute, fmt.Sprintf("--repo=%d", of.Database.Repository), "--set="+of.Label)
	for _, b := range has.Backups {
		if b.Label == of.Label {
			return b.Damaged, nil
		}
	}
	return nil, err
}

// Removed returns the label of the first backup whose directory is gone from the repository, or "". It checks b and the
// backups that b depends on. `pgbackrest info` reads only the list of backups, so it does not notice a missing
// directory.
func Removed(ctx context.Context, r modules.Reader, c Client, b Backup) (string, error) {
	a := archive{Querier: r, client: c}
	text, err := a.runRepoCommand(ctx, b.Database.Repository, "repo-ls", "backup/"+c.Stanza)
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
