package repo

import (
	"cmp"
	"errors"
	"fmt"
	"html"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgusers"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// Lists tells the operator how to list the backups. The command uses sudo because, from 2.59 on, pgBackRest refuses to
// run as root except for a restore. It passes --stanza because the backup host otherwise reports nothing about the
// cluster.
const Lists = "`sudo -u postgres pgbackrest info --stanza=CLUSTER` on a database host lists them"

// TimeLayout is the format of a recovery target time in pgBackRest's options.
const TimeLayout = "2006-01-02 15:04:05.999999-07"

// Client runs pgBackRest on a host for its cluster.
//
// A guest has its own user and configuration. pgBackRest's server opens any directory that a client names, so file
// permissions are all that keeps one cluster out of another's backups.
type Client struct {
	Stanza string
	Suffix string // see runner.View.Suffix
	// ConfigFile replaces the host's configuration, to read another cluster's repositories.
	ConfigFile string

	trustsScan bool
}

// ForReport returns a client that may rely on what the hourly scan has found complete, which can be a day old. A client
// that restores or deletes must list the archive itself, as every other client does.
func (c Client) ForReport() Client {
	c.trustsScan = true
	return c
}

// Of returns the pgBackRest client for this host.
func Of(v *runner.View) Client { return Client{Stanza: v.Cluster, Suffix: v.Suffix()} }

// User returns the OS user that runs pgBackRest. Its group has the same name.
func (c Client) User() string {
	if c.Suffix == "" {
		return pgusers.Superuser
	}
	return "pgbackrest" + c.Suffix
}

// Dir returns the directory with the configuration and pgrun's scripts for pgBackRest.
func (c Client) Dir() string { return "/etc/pgbackrest" + c.Suffix }

// Config returns the path of the configuration file.
func (c Client) Config() string { return cmp.Or(c.ConfigFile, c.Dir()+"/pgbackrest.conf") }

// Env returns the environment variables that point pgBackRest to its configuration. A command-line option would not
// work, because the server rereads the configuration for each client, using that client's options.
func (c Client) Env() []string {
	if c.Suffix == "" && c.ConfigFile == "" {
		return nil
	}
	return []string{"PGBACKREST_CONFIG=" + c.Config()}
}

// Command returns a pgBackRest command for the stanza.
func (c Client) Command(deadline time.Duration, command string, args ...string) modules.Command {
	return modules.Command{Argv: append([]string{"pgbackrest", command, "--stanza=" + c.Stanza}, args...), Env: c.Env(),
		User: c.User(), Deadline: deadline}
}

// The pgBackRest error codes that pgrun handles.
const (
	codeMismatch = 28 // the repository has backups of another cluster
	codeNotEmpty = 40
	codeConnect  = 49
	codeLocked   = 50 // WAL is being archived; lasts a minute or two if archiving cannot succeed yet
	codeDatabase = 56
	codeArchive  = 82 // a segment was not archived in time
	codeCrypto   = 95
)

// undecryptedMessage appears in the error for an encrypted file that is read without a password.
const undecryptedMessage = "key/value found outside of section"

// Unready reports whether err means that no leader was reachable, or that another command must finish first.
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

// Explain converts a pgBackRest error into one that tells the operator what to do.
func Explain(err error) error {
	var exit *modules.ExitError
	if !errors.As(err, &exit) {
		return err
	}
	if known := explainCode(exit.Code, strings.TrimSpace(logPrefix.ReplaceAllString(exit.Stderr, ""))); known != nil {
		return known
	}
	return err
}

func explainCode(code int, output string) error {
	switch {
	case code == codeMismatch:
		return runner.Refusing("the repository has backups of another cluster under this name").Because("%s", output).
			Next("if this cluster replaces the other cluster, restore those backups with `pgrun restore.yml`").
			Next("or, if those backups are no longer needed, move them away").
			Next("or give this cluster another name")
	case strings.Contains(output, "certificate"):
		return summarizeError(output)
	case code == codeCrypto || strings.Contains(output, "cipher") || strings.Contains(output, undecryptedMessage):
		return refusePassword(output)
	case code == codeNotEmpty:
		return runner.Refusing("the repository's directory contains other files").Because("pgBackRest reported: %s", output).
			Next("choose another directory, or move those files away")
	}
	return nil
}

var (
	// s3Error matches an S3 error response, which pgBackRest prints after the headers.
	s3Error         = regexp.MustCompile(`(?s)<Code>(.*?)</Code>.*?<Message>(.*?)</Message>`)
	errorKindPrefix = regexp.MustCompile(`^\[\w+\] `)
)

// Err returns why the repository cannot be read, or nil if it can.
func (s State) Err() error {
	if s.Status.Code != stateUnreadable {
		return nil
	}
	return summarizeError(s.Status.Message)
}

// summarizeError reduces pgBackRest's output to the relevant sentence.
func summarizeError(output string) error {
	if found := s3Error.FindStringSubmatch(output); found != nil {
		return fmt.Errorf("the storage refuses the request: %s (%s)", html.UnescapeString(found[2]), found[1])
	}
	first, _, _ := strings.Cut(errorKindPrefix.ReplaceAllString(output, ""), "\n    [") // the rest describes the retries
	switch {
	case strings.Contains(output, "certificate"):
		return modules.Hint(fmt.Errorf("the repository cannot be read: %s", first),
			"if the repository is in S3, the hosts must trust the CA of the storage's certificate "+
				"(pgbackrest.s3.ca_certificate), and the certificate must be valid for the host name in the message")
	case strings.Contains(output, "Crypto") || strings.Contains(output, undecryptedMessage):
		return refusePassword(first)
	}
	return fmt.Errorf("the repository cannot be read: %s", first)
}

func refusePassword(output string) error {
	output, _, _ = strings.Cut(output, " at line 1: ") // the rest is encrypted data
	return runner.Refusing("the repository cannot be read with pgbackrest.cipher_pass").
		Because("pgBackRest reported: %s", output).
		Next("set pgbackrest.cipher_pass to the password that the repository was created with").
		Next("or, if the repositories have different passwords, set it only for that backup host, or in pgbackrest.s3")
}

// Readable refuses if any repository is unreachable or unreadable, because that repository may hold the only copy of
// some WAL.
func (s Stanza) Readable() error {
	err := s.Failure()
	if err == nil || runner.IsRefused(err) {
		return err
	}
	return runner.Refusing("a repository that may have the only copy of some WAL is not available").Because("%v", err).
		Next("make the repository available again, and run this again").
		Next("or, if the repository is lost for good, run restore-undo.yml (only if a restore has begun), remove the " +
			"repository from the inventory, run site.yml, and then run restore.yml again")
}

// Failure returns the error of the first unreadable repository, or nil if all are readable.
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

// codeWrite is the error code for a failed file write. pgBackRest does not always report the cause.
const codeWrite = 64

// errorLine matches pgBackRest's errors, and those without a code of the command that watches it.
var errorLine = regexp.MustCompile(`(?m)(?:ERROR: \[(\d{1,3})\]|^ERROR): (.*)`)

// fullDisk matches a write to a file that has found no room. A short write has no error number.
var fullDisk = regexp.MustCompile(`No space left on device|unable to write '/[^']*'$`)

// Failure returns the last error in a backup's log, or nil if there is none. Earlier errors belong to attempts that
// were retried, but a full disk is also the cause of those after it.
func Failure(log string) error {
	all := errorLine.FindAllStringSubmatch(log, -1)
	if all == nil {
		return nil
	}
	if full := slices.IndexFunc(all, func(match []string) bool { return fullDisk.MatchString(match[0]) }); full >= 0 {
		all = all[:full+1]
	}
	output := all[len(all)-1][2]
	if all[len(all)-1][1] == "" {
		return modules.Hint(errors.New(output),
			"repair what stalls the backup; to see the cluster's faults, run `pgrun status`")
	}
	code, err := strconv.Atoi(all[len(all)-1][1])
	if err != nil {
		return err
	}
	if code == codeWrite || strings.Contains(output, "No space left on device") {
		return modules.Hint(errors.New(output), "to check whether the disk of the repository is full, run `df -h`; "+
			"if the disk is full, make it bigger; "+
			"or, to see what deleting old backups would free, run `pgrun backup-expire.yml --check -e keep_full=1`; "+
			"or lower pgbackrest.keep_days or keep_full, so that backups expire earlier, starting with the next backup")
	}
	if known := explainCode(code, output); known != nil {
		return known
	}
	return errors.New(output)
}
