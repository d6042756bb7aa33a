package importer

import (
	"strings"
	"testing"

	"github.com/pgrun/pgrun/advice"
)

func TestAdviceForOwnersCanBeFollowed(t *testing.T) {
	for want, owner := range map[string]missingOwner{
		"on the source: GRANT app TO":               {Name: "app", IsGrantable: true},
		"on the source: GRANT cloudsqlsuperuser TO": {Name: "cloudsqlsuperuser"},
		"in shop: CREATE ROLE app_tables; GRANT":    {Name: "app"},
		"in shop: GRANT app_tables TO app,":         {Name: "app", HasShared: true},
		"pass on rds_iam":                           {Name: "app", IsGrantable: true, UsesIAM: true},
		"with the script in":                        {Name: "app", Changes: make([]string, maxNames+1)},
		"exclude_schemas=neon":                      {Name: "cloud_admin", IsSuperuser: true, Schemas: []string{"neon"}},
		"^choose other databases":                   {Name: "cloud_admin", IsGrantable: true, Schemas: []string{"public"}},
	} {
		l := &link{task: &task{}, database: "shop"}
		owner.Quoted, owner.Shared = owner.Name, owner.Name+"_tables"
		l.adviseOwners([]missingOwner{owner}, []string{"cloud_admin", "cloudsqlsuperuser"})
		if got := l.reply.Obstacles; len(got) != 1 || !strings.Contains(advice.Format("^%s", got[0].Fix).String(), want) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}

func TestSomeNamesAreOnlyOneVendors(t *testing.T) {
	for vendor, want := range map[string]string{
		"rdsadmin": "", "azure_pg_admin": " replication", "supabase_admin": " authenticator",
	} {
		got := ListVendorRoles([]string{vendor, "replication", "authenticator", "anon"})
		if strings.Join(got, " ") != vendor+want {
			t.Errorf("%s: got %v", vendor, got)
		}
	}
}
