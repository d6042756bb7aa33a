package archive

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// taken is the reason why a repository is another cluster's.
type taken string

func (t taken) Error() string { return string(t) }

// info is what `pgbackrest info` says of a stanza.
type info struct {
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
	Backup []struct {
		Label    string
		Error    bool
		Database database
		Archive  struct{ Stop string }
	}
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

// vacant is asked before applications are let into a new cluster.
func (a *archiver) vacant([]string) error {
	system, err := systemIdentifier(a.Data + "/global/pg_control")
	if err != nil {
		return err
	}
	var unread []string
	for _, r := range a.Repositories {
		name := "the repository in the shared folder"
		if r.Host != "" {
			name = "the repository at " + r.Host
		}
		has, code, message := a.read(r)
		if code == otherError {
			why, foreign := unreadable(message)
			if foreign {
				return taken(name + " " + why)
			}
			unread = append(unread, name+" "+why)
			continue
		}
		// pgrun makes the cluster's folder on a backup host only if that host has never had the repository.
		if r.Hosted && code == noStanzaPath {
			unread = append(unread, name+" has no folder backup/"+a.Stanza+": see whether its disk is mounted")
		}
		var archived string
		for _, db := range has.DB {
			archived = db.System.String()
		}
		if len(has.Backup) > 0 && archived != system {
			return taken(fmt.Sprintf("%[1]s has backups of another cluster under the name %[2]s "+
				"(its data is %[3]s, and this cluster's is %[4]s). "+
				"If this cluster is to have the data of those backups, run `pgrun restore.yml -e latest=true`; "+
				"if nobody needs them, move the folders archive/%[2]s and backup/%[2]s of the repository away",
				name, a.Stanza, archived, system))
		}
	}
	if len(unread) > 0 {
		return errors.New(strings.Join(unread, "; "))
	}
	return nil
}

// read returns what a repository has, and its status: otherError without a message, if it does not answer.
func (a *archiver) read(r Repository) (has info, code int, message string) {
	if !r.accepts(2 * time.Second) {
		return info{}, otherError, ""
	}
	text := output("timeout", "20", "pgbackrest", "info", "--stanza="+a.Stanza, fmt.Sprint("--repo=", r.Number),
		"--output=json", "--io-timeout=3")
	for i, b := range text {
		if b < ' ' || b > '~' { // a message may show the beginning of an encrypted file
			text[i] = ' '
		}
	}
	var stanzas []info
	if json.Unmarshal(text, &stanzas) != nil || len(stanzas) == 0 {
		return info{}, otherError, ""
	}
	has = stanzas[0]
	for _, repo := range has.Repo {
		if repo.Key == r.Number && repo.Status != nil && (repo.Status.Code == otherError || has.Backup != nil) {
			return has, repo.Status.Code, repo.Status.Message
		}
	}
	return info{}, otherError, ""
}

var (
	accessDenied = regexp.MustCompile(`\[AccessError\].*access denied`)
	wrongCipher  = regexp.MustCompile(`\[(Crypto|Format)Error\].*unable to load info file|found outside of section`)
	aboutTLS     = regexp.MustCompile(`certificate|TLS`)
	s3Message    = regexp.MustCompile(`(?s)<Message>(.*?)</Message>`)
	firstLine    = regexp.MustCompile(`.+`)
)

// unreadable explains pgBackRest's message, and reports whether it shows that the repository is another cluster's.
func unreadable(message string) (why string, foreign bool) {
	if accessDenied.MatchString(message) {
		return "serves other database hosts, and may have their backups: run site.yml on the backup host too", true
	}
	if wrongCipher.MatchString(message) && !aboutTLS.MatchString(message) {
		return "cannot be read with pgbackrest.cipher_pass: write the password with which it was made", true
	}
	if s3 := s3Message.FindStringSubmatch(message); s3 != nil { // below all headers
		message = s3[1]
	}
	if line := firstLine.FindString(message); line != "" {
		return fmt.Sprintf("cannot be read (%.300s)", line), false
	}
	return "cannot be read: see that it runs, and that its firewall lets this host in", false
}
