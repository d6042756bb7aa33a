package archive

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// takenError explains why a repository belongs to another cluster.
type takenError string

func (t takenError) Error() string { return string(t) }

// stanzaInfo is the output of `pgbackrest info` for a stanza.
type stanzaInfo struct {
	Repo []struct {
		Key    int
		Status *struct {
			Code    int
			Message string
		}
	}
	DB []struct {
		database
		System json.Number `json:"system-id"`
	}
	Backup []struct{}
}

type database struct {
	ID         int
	Repository int `json:"repo-key"`
}

// The codes of a repository's status.
const (
	noStanzaPath = 1
	otherError   = 99
)

// checkVacant checks that no repository holds another cluster's backups. It runs before applications are admitted to a
// new cluster.
func (a *archiver) checkVacant([]string) error {
	system, err := systemIdentifier(a.Data + "/global/pg_control")
	if err != nil {
		return err
	}
	var unread []string
	for _, r := range a.Repositories {
		name := "the repository in the shared directory"
		if r.Host != "" {
			name = "the repository at " + r.Host
		}
		has, code, message := a.readRepository(r)
		if code == otherError {
			why, foreign := explainUnreadable(message)
			if foreign {
				return takenError(name + " " + why)
			}
			unread = append(unread, name+" "+why)
			continue
		}
		// pgrun creates this directory when it first sets up a backup host, and never recreates it. So it should exist.
		if r.Hosted && code == noStanzaPath {
			unread = append(unread, name+" has no directory backup/"+a.Stanza+": check whether its disk is mounted")
		}
		var archived string
		for _, db := range has.DB {
			archived = db.System.String()
		}
		if len(has.Backup) > 0 && archived != system {
			return takenError(fmt.Sprintf("%[1]s has backups of another cluster under the name %[2]s "+
				"(its system identifier is %[3]s, and this cluster's is %[4]s). "+
				"If nobody needs them, move the directories archive/%[2]s and backup/%[2]s out of the repository",
				name, a.Stanza, archived, system))
		}
	}
	if len(unread) > 0 {
		return errors.New(strings.Join(unread, "; "))
	}
	return nil
}

// readRepository returns a repository's contents and status. If the repository does not respond, code is otherError and
// message is empty.
func (a *archiver) readRepository(r Repository) (has stanzaInfo, code int, message string) {
	if !r.isReachable(2 * time.Second) {
		return stanzaInfo{}, otherError, ""
	}
	text := captureOutput("timeout", "20", "pgbackrest", "info", "--stanza="+a.Stanza, fmt.Sprint("--repo=", r.Number),
		"--output=json", "--io-timeout=3")
	for i, b := range text {
		if b < ' ' || b > '~' { // a message may contain the beginning of an encrypted file
			text[i] = ' '
		}
	}
	var stanzas []stanzaInfo
	if json.Unmarshal(text, &stanzas) != nil || len(stanzas) == 0 {
		return stanzaInfo{}, otherError, ""
	}
	has = stanzas[0]
	for _, repo := range has.Repo {
		if repo.Key == r.Number && repo.Status != nil && (repo.Status.Code == otherError || has.Backup != nil) {
			return has, repo.Status.Code, repo.Status.Message
		}
	}
	return stanzaInfo{}, otherError, ""
}

var (
	accessDenied = regexp.MustCompile(`\[AccessError\].*access denied`)
	wrongCipher  = regexp.MustCompile(`\[(Crypto|Format)Error\].*unable to load info file|found outside of section`)
	aboutTLS     = regexp.MustCompile(`certificate|TLS`)
	s3Message    = regexp.MustCompile(`(?s)<Message>(.*?)</Message>`)
	firstLine    = regexp.MustCompile(`.+`)
)

// explainUnreadable turns pgBackRest's error message into advice. foreign is true if the message shows that the
// repository belongs to another cluster.
func explainUnreadable(message string) (why string, foreign bool) {
	if accessDenied.MatchString(message) {
		return "serves other database hosts, and may have their backups: run site.yml on the backup host too", true
	}
	if wrongCipher.MatchString(message) && !aboutTLS.MatchString(message) {
		return "cannot be read with pgbackrest.cipher_pass: set that option (for S3, pgbackrest.s3.cipher_pass) to the " +
			"repository's original password", true
	}
	if s3 := s3Message.FindStringSubmatch(message); s3 != nil { // S3's own message comes after the HTTP headers
		message = s3[1]
	}
	if line := firstLine.FindString(message); line != "" {
		return fmt.Sprintf("cannot be read (%.300s)", line), false
	}
	return "cannot be read: check that it is running, and that its firewall allows this host", false
}
