package importer

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/pgrun/pgrun/modules/quote"
)

// quoteParameter quotes each part, since the whole name may be longer than an identifier.
func quoteParameter(name string) string {
	return strings.ReplaceAll(quote.Identifier(name), ".", `"."`)
}

// formatObject returns what a right is about, as ALTER and GRANT name it.
func (r right) formatObject() string {
	switch r.Class {
	case "":
		return "ROLE " + quote.Identifier(r.Role)
	case classParameter:
		return r.Class + " " + quoteParameter(r.Object)
	}
	return r.Class + " " + quote.Identifier(r.Object)
}

// formatChange returns the statements of a change, which must run in one transaction.
func (s *rightsServer) formatChange(c rightChange) (statements []string) {
	switch c.Kind {
	case kindSetting:
		return []string{c.formatSetting(quoteParameter(cmp.Or(s.spellings[c.right], c.Name)))}
	case kindMembership:
		return s.formatMembership(c)
	case kindPrivilege:
		if c.exists && c.value == "" {
			statements = s.formatRevoke(c.right)
		}
		if !c.isRemoved {
			statements = append(statements, c.formatGrant())
		}
		return statements
	}
	return []string{c.formatProperty()}
}

func (c rightChange) formatProperty() string {
	object, value, verb, flag := c.formatObject(), quote.StandardLiteral(c.value), "CREATE ", c.Name
	if c.isRemoved {
		value, verb, flag = "NULL", "DROP ", strings.TrimPrefix("NO"+c.Name, "NONO")
	}
	switch c.Kind {
	case kindRole:
		return verb + object
	case kindFlag:
		return "ALTER " + object + " " + flag
	case kindExpiry:
		return "ALTER " + object + " VALID UNTIL " + quote.StandardLiteral(cmp.Or(c.value, "infinity"))
	case kindPassword:
		return "ALTER " + object + " PASSWORD " + value
	case kindLimit:
		return "ALTER " + object + " CONNECTION LIMIT " + cmp.Or(c.value, "-1")
	case kindComment:
		return "COMMENT ON " + object + " IS " + value
	case kindLabel:
		return "SECURITY LABEL FOR " + quote.Identifier(c.Name) + " ON " + object + " IS " + value
	}
	return "ALTER " + object + " OWNER TO " + quote.Identifier(c.value)
}

func (c rightChange) formatSetting(name string) string {
	scope := c.formatObject()
	if c.Role == "" && c.Object == "" {
		scope = "ROLE ALL"
	} else if c.Role != "" && c.Object != "" {
		scope = "ROLE " + quote.Identifier(c.Role) + " IN " + scope
	}
	if c.isRemoved {
		return "ALTER " + scope + " RESET " + name
	}
	return "ALTER " + scope + " SET " + name + " TO " + c.value
}

func (c rightChange) formatGrant() string {
	return "GRANT " + c.Name + " ON " + c.formatObject() + " TO " + quoteGrantee(c.Role) + c.value
}

// formatCascade lets a REVOKE take dependent grants along only where the next pass is sure to restore them.
func (s *rightsServer) formatCascade() string {
	if s.isSource {
		return ""
	}
	return " CASCADE"
}

// formatRevoke acts as each grantor, since not even a superuser can revoke another role's grant.
func (s *rightsServer) formatRevoke(r right) (statements []string) {
	revoke := "REVOKE " + r.Name + " ON " + r.formatObject() + " FROM " + quoteGrantee(r.Role) + s.formatCascade()
	for _, grantor := range s.grantors[r] {
		statements = append(statements, "SET LOCAL ROLE "+quote.Identifier(grantor), revoke, "SET LOCAL ROLE NONE")
	}
	return append(statements, revoke)
}

// formatMembership replaces all grants of a pair of roles by one.
func (s *rightsServer) formatMembership(c rightChange) (statements []string) {
	group, member := quote.Identifier(c.Group), quote.Identifier(c.Role)
	for _, grantor := range s.grantors[c.right] {
		revoke := "REVOKE " + group + " FROM " + member
		if s.major >= 16 {
			revoke += " GRANTED BY " + quote.Identifier(grantor) + s.formatCascade()
		}
		statements = append(statements, revoke)
	}
	if c.isRemoved {
		return statements
	}
	grant, isAdmin := "GRANT "+group+" TO "+member, strings.Contains(c.value, "ADMIN")
	if s.major >= 16 {
		grant += " WITH " + fmt.Sprintf("ADMIN %t, INHERIT %t, SET %t", isAdmin, strings.Contains(c.value, "INHERIT"),
			strings.Contains(c.value, "SET"))
	} else if isAdmin {
		grant += " WITH ADMIN OPTION"
	}
	return append(statements, grant)
}
