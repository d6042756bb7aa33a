package repo

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"time"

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
	// A message may show the beginning of an encrypted file, which is no JSON.
	text := bytes.Map(func(c rune) rune { return max(c, ' ') }, result.Stdout)
	var stanzas []Stanza
	if err := json.Unmarshal(text, &stanzas); err != nil || len(stanzas) != 1 {
		return Stanza{}, fmt.Errorf("pgbackrest info printed %.200q", result.Stdout)
	}
	for _, b := range stanzas[0].Backups { // root writes labels into files, and others can write to the repository
		if !IsLabel(b.Label) {
			return Stanza{}, fmt.Errorf("%.80q is not a valid backup label: somebody has changed backup.info in the repository, so find out who, and put back a trusted copy of that file", b.Label)
		}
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
