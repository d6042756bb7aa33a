package dump

import (
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/modules/quote"
)

// Each pattern has a group for every place in which a statement names roles.
var (
	ownerRole = regexp.MustCompile(` OWNER TO (` + name + `);$`)
	aclRoles  = regexp.MustCompile(`(?m)^(?:SET SESSION AUTHORIZATION|ALTER DEFAULT PRIVILEGES FOR ROLE) (` + name +
		`)| (?:TO|FROM) (` + name + `)(?: WITH GRANT OPTION)?;$`)
	policyRoles = regexp.MustCompile(`^CREATE POLICY ` + name + ` ON ` + name + `\.` + name + `[A-Z ]* TO (` + name +
		`(?:, ` + name + `)*)`)
	mappingRole = regexp.MustCompile(`^CREATE USER MAPPING FOR (` + name + `)`)
	anyName     = regexp.MustCompile(name)
)

// Renames has the new names of roles, by their old ones. No name is quoted.
type Renames map[string]string

// RenameRoles returns the entries with other owners, grantors, grantees, and roles of policies and user mappings.
func (all Entries) RenameRoles(renames Renames) Entries {
	all = slices.Clone(all)
	for i := range all {
		e := &all[i]
		e.SetOwner = renames.apply(ownerRole, e.SetOwner)
		switch e.Type {
		case "ACL", "DEFAULT ACL":
			e.Definition = renames.apply(aclRoles, e.Definition)
		case "POLICY":
			e.Definition = renames.apply(policyRoles, e.Definition)
		case "USER MAPPING":
			e.Definition = renames.apply(mappingRole, e.Definition)
			role, server, _ := strings.Cut(strings.TrimPrefix(e.Name, "USER MAPPING "), " SERVER ")
			if renames[role] != "" {
				e.Name = "USER MAPPING " + renames[role] + " SERVER " + server
			}
		}
	}
	return all
}

func (r Renames) apply(places *regexp.Regexp, text string) string {
	rename := func(quoted string) string {
		unquoted := strings.TrimSuffix(strings.TrimPrefix(quoted, `"`), `"`)
		if other := r[strings.ReplaceAll(unquoted, `""`, `"`)]; other != "" {
			return quote.Identifier(other)
		}
		return quoted
	}
	for _, m := range slices.Backward(places.FindAllStringSubmatchIndex(text, -1)) {
		for at := range slices.Chunk(m[2:], 2) {
			if at[0] >= 0 {
				text = text[:at[0]] + anyName.ReplaceAllStringFunc(text[at[0]:at[1]], rename) + text[at[1]:]
			}
		}
	}
	return text
}
