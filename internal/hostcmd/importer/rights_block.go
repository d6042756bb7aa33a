package importer

import (
	"context"
	"maps"
	"strings"
)

// The shared catalogs have one spelling of a name for all databases, whatever their encodings.
const (
	stopConversion   = "SET client_encoding TO 'SQL_ASCII'"
	resumeConversion = "SET client_encoding TO 'UTF8'"
)

// readUnblock returns the statements that unblock the session's database.
func (s *session) readUnblock(ctx context.Context) (facts, error) {
	if err := s.exec(ctx, stopConversion); err != nil {
		return nil, err
	}
	unblock, err := s.readFacts(ctx, factUnblock)
	if err != nil {
		return nil, err
	}
	return unblock, s.exec(ctx, resumeConversion)
}

func (s *session) replaceUnblock(ctx context.Context, unblock facts) error {
	if err := s.exec(ctx, stopConversion); err != nil {
		return err
	}
	return s.exec(ctx, factUnblock.formatDelete(), factUnblock.formatStore(unblock), resumeConversion)
}

// applyUnblock changes the rights as the statements of planBlock would, in the order of unblockConnections.
func (all rights) applyUnblock(database string, unblock facts) {
	for name := range unblock {
		if grantee, is := strings.CutPrefix(name, exemptFact); is {
			delete(all, databasePrivilege(parseGrantee(grantee), database, "CONNECT"))
		}
	}
	for name, statement := range unblock {
		if grantee, is := strings.CutPrefix(name, grantFact); is {
			r := databasePrivilege(parseGrantee(grantee), database, "CONNECT")
			if strings.HasSuffix(statement, withGrantOption) {
				all[r] = withGrantOption
			} else if !all.has(r) {
				all[r] = ""
			}
		} else if setting, is := strings.CutPrefix(name, settingFact); is {
			r := settingRight("", database, setting)
			delete(all, r)
			if _, value, isSet := strings.Cut(statement, " SET "+setting+" TO "); isSet {
				all[r] = value
			}
		}
	}
}

func (s *rightsServer) isOfBlockedDatabase(r right) bool {
	return r.Class == classDatabase && len(s.unblocks[r.Object]) > 0
}

// planWhileBlocked returns the statements for a change of a blocked database. What would open the database is not run,
// but goes into the statements that unblock connections.
func (s *rightsServer) planWhileBlocked(c rightChange) []string {
	unblock := s.unblocks[c.Object]
	switch {
	case c.Kind == kindPrivilege && c.Name == "CONNECT":
		maps.DeleteFunc(unblock, func(name, _ string) bool {
			grantee, is := strings.CutPrefix(name, grantFact)
			return is && parseGrantee(grantee) == c.Role
		})
		if !c.isRemoved {
			unblock[grantFact+quoteGrantee(c.Role)] = c.formatGrant()
		}
		if _, isGranted := s.grantors[c.right]; isGranted { // by somebody else, despite the block
			return s.formatRevoke(c.right)
		}
		return nil
	case c.Kind == kindSetting && c.Role == "" && unblock[settingFact+c.Name] != "":
		unblock[settingFact+c.Name] = c.formatSetting(c.Name)
		return nil
	case c.Kind == kindOwner && c.value != s.server.User:
		// The new owner takes over the former one's CONNECT, which the block may have left to this session's role.
		statements := append(s.formatChange(c), s.formatRevoke(databasePrivilege(c.value, c.Object, "CONNECT"))...)
		if s.isSource {
			statements = append(statements, "GRANT CONNECT ON "+c.formatObject()+" TO SESSION_USER")
		}
		return statements
	}
	return s.formatChange(c)
}
