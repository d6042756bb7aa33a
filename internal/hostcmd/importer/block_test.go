package importer

import (
	"slices"
	"testing"
)

func TestUnblockingRestoresTheEarlierAccess(t *testing.T) {
	open := access{Database: "d", Grants: []connectGrant{{Role: "PUBLIC"}, {"app", true}},
		Exempt: []string{"importer", Forward}, HasTransactionTimeout: true,
		Settings: []string{"application_name=shop", "work_mem=1MB", "transaction_timeout=1s"}}
	statements, unblock := open.planBlock()
	for _, want := range []string{"REVOKE CONNECT ON DATABASE d FROM PUBLIC CASCADE",
		"REVOKE CONNECT ON DATABASE d FROM app CASCADE", "GRANT CONNECT ON DATABASE d TO importer",
		"ALTER DATABASE d SET default_transaction_read_only TO 'on'", "ALTER DATABASE d SET transaction_timeout TO '0'"} {
		if !slices.Contains(statements, want) {
			t.Errorf("%q lacks %s", statements, want)
		}
	}
	want := []string{"REVOKE CONNECT ON DATABASE d FROM importer", "GRANT CONNECT ON DATABASE d TO PUBLIC",
		"GRANT CONNECT ON DATABASE d TO app WITH GRANT OPTION", "ALTER DATABASE d SET application_name TO 'shop'",
		"ALTER DATABASE d RESET array_nulls", "ALTER DATABASE d RESET default_transaction_read_only",
		"ALTER DATABASE d RESET lock_timeout", "ALTER DATABASE d SET transaction_timeout TO '1s'",
		"ALTER DATABASE d RESET xmloption"}
	if got := unblock.listValues(); !slices.Equal(got, want) {
		t.Errorf("lifted by %q", got)
	}
}

func TestASecondBlockDoesNotRecordTheFirst(t *testing.T) {
	blocked := access{Database: "d", Grants: []connectGrant{{Role: "importer"}}, Exempt: []string{"importer"},
		Settings: []string{"application_name=" + BlockMark, "default_transaction_read_only=on"}}
	if _, unblock := blocked.planBlock(); len(unblock) > 0 {
		t.Errorf("lifted by %q", unblock)
	}
}
