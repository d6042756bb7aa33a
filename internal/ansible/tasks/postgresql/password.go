package postgresql

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgclient"
	"github.com/pgrun/pgrun/internal/pg/scram"
)

var hashedPassword = regexp.MustCompile(`^(md5[0-9a-f]{32}|SCRAM-SHA-256\$\d+:[\w+/=]+\$[\w+/=]+:[\w+/=]+)$`)

// planPassword returns the clause that sets the password, or "" if the role has it already.
func (m *user) planPassword(ctx context.Context, s *session, role row) (string, error) {
	if m.NewPassword == nil || m.KeepPassword && role != nil {
		return "", nil
	}
	stored, err := m.readPassword(ctx, s, role)
	if err != nil {
		return "", err
	}
	wanted, err := m.hashPassword(ctx, s, stored)
	switch {
	case err != nil:
		return "", err
	case wanted == stored:
		return "", nil
	case wanted == "":
		return " PASSWORD NULL", nil
	case !m.Encrypted:
		return "", errors.New("PostgreSQL stores no unencrypted passwords: remove encrypted: false")
	}
	return " PASSWORD " + QuoteString(wanted), nil
}

// readPassword returns the stored hash. If the login may not read it, the result differs from every hash.
func (m *user) readPassword(ctx context.Context, s *session, role row) (string, error) {
	if role == nil {
		return "", nil
	}
	if role["can_read_password"] != "t" {
		return "unknown", nil
	}
	found, err := s.queryRow(ctx, "SELECT rolpassword FROM pg_catalog.pg_authid WHERE "+formatEquals("rolname", m.Name))
	return found["rolpassword"], err
}

// hashPassword hashes the password as the server would, so that it cannot appear in the server's log.
func (m *user) hashPassword(ctx context.Context, s *session, stored string) (string, error) {
	password := *m.NewPassword
	if password == "" || hashedPassword.MatchString(password) {
		return password, nil
	}
	if scram.Verifies(stored, pgclient.SASLPrep(password)) {
		return stored, nil
	}
	setting, err := s.queryRow(ctx, "SHOW password_encryption")
	if err != nil {
		return "", err
	}
	if setting["password_encryption"] == "md5" {
		return fmt.Sprintf("md5%x", md5.Sum([]byte(password+m.Name))), nil
	}
	return scram.NewVerifier(pgclient.SASLPrep(password))
}
