package repo

import (
	"errors"
	"fmt"
	"html"
	"regexp"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// The codes of pgBackRest's errors that matter here.
const (
	codeMismatch = 28 // the repository has backups of another cluster
	codeNotEmpty = 40
	codeConnect  = 49
	codeLocked   = 50 // WAL is being archived; where that cannot succeed yet, for a minute or two
	codeDatabase = 56
	codeArchive  = 82 // a segment was not archived in time
	codeCrypto   = 95
)

// unopened is in the error about an encrypted file that is read without a password.
const unopened = "key/value found outside of section"

// Unready reports whether no leader could be asked, or another command has to end first.
func Unready(err error) bool {
	var exit *modules.ExitError
	return errors.As(err, &exit) && (slices.Contains([]int{codeConnect, codeLocked, codeDatabase}, exit.Code) ||
		strings.Contains(exit.Stderr, "no database found") || strings.Contains(exit.Stderr, "primary database not found"))
}

// ArchiveTimeout reports whether a WAL segment did not reach the repository in time.
func ArchiveTimeout(err error) bool {
	var exit *modules.ExitError
	return errors.As(err, &exit) && exit.Code == codeArchive
}

var logPrefix = regexp.MustCompile(`(?m)^(\d{4}-\d\d-\d\d [0-9:.]+ )?P\d+ +(ERROR|WARN): (\[\d+\]: )?`)

// Explain turns pgBackRest's errors into what the operator can do.
func Explain(err error) error {
	var exit *modules.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	if known := explain(exit.Code, strings.TrimSpace(logPrefix.ReplaceAllString(exit.Stderr, ""))); known != nil {
		return known
	}
	return err
}

func explain(code int, said string) error {
	switch {
	case code == codeMismatch:
		return runner.Refusing("the repository has backups of another cluster under this name").Because("%s", said).
			Next("if this cluster replaces that one, bring its data back with `pgrun restore.yml`").
			Next("or, if its backups are not needed any more, move them away").
			Next("or give this cluster another name")
	case strings.Contains(said, "certificate"):
		return explained(said)
	case code == codeCrypto || strings.Contains(said, "cipher") || strings.Contains(said, unopened):
		return refusePassword(said)
	case code == codeNotEmpty:
		return runner.Refusing("the folder of the repository has something else in it").Because("pgBackRest said: %s", said).
			Next("write another folder, or move that away")
	}
	return nil
}

var (
	// answer is what storage says in S3's protocol. pgBackRest shows it below all headers.
	answer = regexp.MustCompile(`(?s)<Code>(.*?)</Code>.*?<Message>(.*?)</Message>`)
	kind   = regexp.MustCompile(`^\[\w+\] `)
)

// Err returns why the repository cannot be read, nil if it can.
func (s State) Err() error {
	if s.Status.Code != stateUnread {
		return nil
	}
	return explained(s.Status.Message)
}

// explained returns the sentence that matters of what pgBackRest said.
func explained(said string) error {
	if found := answer.FindStringSubmatch(said); found != nil {
		return fmt.Errorf("the storage refuses the request: %s (%s)", html.UnescapeString(found[2]), found[1])
	}
	first, _, _ := strings.Cut(kind.ReplaceAllString(said, ""), "\n    [") // then comes what it said of each further try
	switch {
	case strings.Contains(said, "certificate"):
		return modules.Hint(fmt.Errorf("the repository cannot be read: %s", first),
			"if it is in S3: the hosts must trust the authority of its certificate "+
				"(pgbackrest.s3.ca_certificate), and the certificate must have the name in the message")
	case strings.Contains(said, "Crypto") || strings.Contains(said, unopened):
		return refusePassword(first)
	}
	return fmt.Errorf("the repository cannot be read: %s", first)
}

func refusePassword(said string) error {
	said, _, _ = strings.Cut(said, " at line 1: ") // then comes what is encrypted
	return runner.Refusing("the repository cannot be read with pgbackrest.cipher_pass").
		Because("pgBackRest said: %s", said).
		Next("write the password with which it was made")
}

// Readable refuses repositories of which one does not answer or cannot be read: it may have what no other has.
func (s Stanza) Readable() error {
	err := s.Failure()
	if err == nil || runner.IsRefused(err) {
		return err
	}
	return runner.Refusing("%w. This repository may have WAL that no other has, so bring it back", err).
		Next("if it is lost for good, run restore-undo.yml if a restore has begun, " +
			"take the repository out of the inventory, run site.yml, and then run restore.yml again")
}

// Failure returns why the first repository that cannot be read cannot, nil if there is none.
func (s Stanza) Failure() error {
	for _, state := range s.Repositories {
		err := state.Err()
		if err != nil && !runner.IsRefused(err) {
			err = fmt.Errorf("%w (repo%d in /etc/pgbackrest/pgbackrest.conf)", err, state.Number)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
