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

// readLift returns the statements that lift the bar of the session's database.
func (s *session) readLift(ctx context.Context) (facts, error) {
	if err := s.exec(ctx, stopConversion); err != nil {
		return nil, err
	}
	lift, err := s.readFacts(ctx, factBar)
	if err != nil {
		return nil, err
	}
	return lift, s.exec(ctx, resumeConversion)
}

func (s *session) replaceLift(ctx context.Context, lift facts) error {
	if err := s.exec(ctx, stopConversion); err != nil {
		return err
	}
	return s.exec(ctx, factBar.formatDelete(), factBar.formatStore(lift), resumeConversion)
}

// applyLift changes the rights as the statements of planBar would, in the order in which admit runs them.
func (all rights) applyLift(database string, lift facts) {
	for name := range lift {
		if grantee, is := strings.CutPrefix(name, exemptFact); is {
			delete(all, databasePrivilege(parseGrantee(grantee), database, "CONNECT"))
		}
	}
	for name, statement := range lift {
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

func (s *rightsServer) isBehindBar(r right) bool {
	return r.Class == classDatabase && len(s.lifts[r.Object]) > 0
}

// planBehindBar returns the statements for a change of a barred database. What would open the database is not run, but
// goes into the statements that lift the bar.
func (s *rightsServer) planBehindBar(c rightChange) []string {
	lift := s.lifts[c.Object]
	switch {
	case c.Kind == kindPrivilege && c.Name == "CONNECT":
		maps.DeleteFunc(lift, func(name, _ string) bool {
			grantee, is := strings.CutPrefix(name, grantFact)
			return is && parseGrantee(grantee) == c.Role
		})
		if !c.isRemoved {
			lift[grantFact+quoteGrantee(c.Role)] = c.formatGrant()
		}
		if _, isGranted := s.grantors[c.right]; isGranted { // by somebody else, despite the bar
			return s.formatRevoke(c.right)
		}
		return nil
	case c.Kind == kindSetting && c.Role == "" && lift[settingFact+c.Name] != "":
		lift[settingFact+c.Name] = c.formatSetting(c.Name)
		return nil
	case c.Kind == kindOwner && c.value != s.server.User:
		// The new owner takes over the former one's CONNECT, which the bar may have left to this session's role.
		statements := append(s.formatChange(c), s.formatRevoke(databasePrivilege(c.value, c.Object, "CONNECT"))...)
		if s.isSource {
			statements = append(statements, "GRANT CONNECT ON "+c.formatObject()+" TO SESSION_USER")
		}
		return statements
	}
	return s.formatChange(c)
}
