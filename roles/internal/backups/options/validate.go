package options

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/runner"
)

var (
	nameForm = regexp.MustCompile(`^[a-z][a-z0-9]*(-[a-z0-9]+)*$`)
	numbered = regexp.MustCompile(`^(repo|pg|db)\d+-`)
)

// explainOwned returns why pgrun owns an option, or "". The patterns include pgBackRest's former names.
func explainOwned(name string) string {
	for _, owned := range []struct{ patterns, why string }{
		{"repo-cipher-* repo-s3-sse-customer-key", "use pgbackrest.cipher_pass and encrypt"},
		{"repo-retention-full* repo-retention-archive* retention-*", "use pgbackrest.keep_days or keep_full"},
		{"archive-push-queue-max archive-queue-max", "use pgbackrest.queue_max_mb"},
		{"repo-path repo-type repo-local repo-host* repo-azure-* repo-gcs-* repo-sftp-* backup-host backup-cmd " +
			"backup-config backup-user backup-ssh-port",
			"the repositories follow from the group backup, and pgbackrest.folder, shared_folder and s3"},
		{"repo-s3-bucket repo-s3-endpoint repo-s3-region repo-s3-key* repo-s3-uri-style repo-s*-host repo-s*-port " +
			"repo-s*-ca-file", "use pgbackrest.s3"},
		{"archive-timeout db-timeout protocol-timeout", "it waits for as long as the work makes progress"},
		{"db-include db-exclude link-* tablespace-map* recovery-option archive-mode target* type set repo force " +
			"repo-target-time", "the playbooks choose what is restored, and where"},
		{"stanza pg-* db-* tls-server-*", "it follows from the sections cluster, postgres and pki, and pgbackrest.port"},
		{"archive-check archive-mode-check archive-header-check online beta repo-format",
			"another value could leave backups that cannot be restored"},
		{"archive-async archive-get-queue-max spool-path lock-path config* cmd* neutral-umask allow-root priority",
			"its services and its handling of WAL depend on it"},
		{"log-level-console log-level-stderr log-path log-timestamp output filter recurse sort",
			"it reads pgBackRest's output and logs"},
		{"compress", "use compress-type in options.backup"},
	} {
		for pattern := range strings.FieldsSeq(owned.patterns) {
			if isMatch, _ := path.Match(pattern, name); isMatch {
				return owned.why
			}
		}
	}
	return ""
}

// Validate reports what is wrong with any version of pgBackRest.
func (s Sections) Validate(v *runner.View) {
	for _, o := range s.list() {
		if fault := cmp.Or(o.judgeName(), o.judgeForm(), o.judgeValue()); fault != "" {
			v.Problem(o.key(), "%s", fault)
		}
	}
}

// ValidateSecrets reports secrets that do not fit on a line of the configuration.
func (s Sections) ValidateSecrets(v *runner.View) {
	for _, o := range s.list() {
		if slices.ContainsFunc(o.values, func(v value) bool { return v.isSecret && !isOneLine(v.text) }) {
			v.Problem(o.key(), notOneLine)
		}
	}
}

const notOneLine = "has a line break, another control character, or a space at its beginning or end: remove it"

func isOneLine(text string) bool {
	return !strings.ContainsFunc(text, unicode.IsControl) && strings.TrimSpace(text) == text
}

func (o option) judgeName() string {
	plain := numbered.ReplaceAllString(o.name, "$1-")
	switch why := explainOwned(plain); {
	case !nameForm.MatchString(o.name):
		return "is not the name of an option: write it in lower case with hyphens between words, like compress-level"
	case why != "":
		return "cannot be set, because pgrun owns this option: " + why
	case plain != o.name:
		return "has a repository's number, which changes with the inventory: write " + plain + ", which applies to each"
	case o.name == "compress-type" && o.section != "backup":
		return "can be set only in options.backup, because pgrun reads archived WAL as zst"
	case o.name == "delta" && o.section != "backup":
		return "can be set only in options.backup, because pgrun decides whether a restore may overwrite files"
	}
	return ""
}

func (o option) judgeForm() string {
	for _, v := range o.values {
		switch {
		case v.isSecret:
		case v.isNested:
			return "must be a value or a list of values: write pairs like [a=1, b=2]"
		case v.text == "":
			return "is empty: give it a value, or remove it"
		case !isOneLine(v.text):
			return notOneLine
		case o.name == "repo-s3-token":
			return "is a secret: take it from !env NAME, !file path or !command [argv], so that pgrun can mask it"
		}
	}
	return ""
}

var postgresFile = regexp.MustCompile(`^/($|(base|global|PG_VERSION)(/|$)|pg_|postgresql\.)`)

func isPostgresFile(v value) bool {
	name := path.Clean("/" + v.text)
	return postgresFile.MatchString(name) && !strings.HasPrefix(name+"/", "/pg_log/")
}

// judgeValue checks the values that pgrun itself acts on.
func (o option) judgeValue() string {
	text := o.values[0].text
	switch count, _ := strconv.Atoi(text); {
	case o.name == "process-max" && (count < 1 || count > 999):
		return "must be a number from 1 to 999"
	case o.name == "exclude" && slices.ContainsFunc(o.values, isPostgresFile):
		return "names files of PostgreSQL, which restores and new replicas would then lack: exclude only others, like log/"
	case o.name == "backup-standby" && text != "n":
		return "can only be n: without it, pgrun takes a backup from a replica, and from the leader if that fails"
	case o.name == "log-level-file" && (text == "n" || text == "error"):
		return "must be warn or more detailed, because pgrun learns of dropped WAL from the log"
	}
	return ""
}
