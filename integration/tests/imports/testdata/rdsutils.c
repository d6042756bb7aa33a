/*
 * Lets members of rds_superuser create subscriptions, as RDS does and no GRANT of PostgreSQL 15 can. The creator owns
 * the subscription, and so may alter and drop it. It also keeps pg_authid from all but superusers, whatever
 * has_table_privilege says.
 *
 *     cc -shared -fPIC -nostdlib -o rdsutils.so rdsutils.c
 *
 * The package with the server's headers depends on clang and LLVM, so this file declares what it needs of version 15.
 * Another version refuses to load it.
 */
#include <stdbool.h>

typedef unsigned int Oid;
typedef void Utility(void *statement, const char *text, bool read_only, int context, void *parameters,
                     void *environment, void *destination, void *completion);

extern Utility *ProcessUtility_hook, standard_ProcessUtility;
extern int CreateCommandTag(void *statement), GetCommandTagEnum(const char *name);
extern void GetUserIdAndSecContext(Oid *user, int *flags), SetUserIdAndSecContext(Oid user, int flags);
extern Oid get_role_oid(const char *name, bool missing_ok);
extern bool superuser(void), has_privs_of_role(Oid member, Oid role);
extern int SPI_connect(void), SPI_exec(const char *sql, long limit), SPI_finish(void);
extern char *psprintf(const char *format, ...);

enum { BOOTSTRAP_SUPERUSERID = 10, SECURITY_LOCAL_USERID_CHANGE = 1 };

const void *Pg_magic_func(void)
{
	static const struct {
		int length, version, max_arguments, max_index_keys, name_length, float8_by_value;
		char abi[32];
	} magic = {sizeof magic, 1500, 100, 32, 64, 1, "PostgreSQL"};

	return &magic;
}

/* ALTER SUBSCRIPTION accepts only a superuser as the new owner. */
static void give_new_subscription(Oid owner)
{
	SPI_connect();
	SPI_exec(psprintf("WITH s AS (UPDATE pg_catalog.pg_subscription SET subowner = %u"
	                  " WHERE subowner = %u AND pg_catalog.age(xmin) <= 0 RETURNING tableoid AS class, oid, subowner) "
	                  "INSERT INTO pg_catalog.pg_shdepend"
	                  " SELECT 0, class, oid, 0, 'pg_catalog.pg_authid'::pg_catalog.regclass, subowner, 'o' FROM s",
	                  owner, BOOTSTRAP_SUPERUSERID), 0);
	SPI_finish();
}

static Utility *next;

static void process_utility(void *statement, const char *text, bool read_only, int context, void *parameters,
                            void *environment, void *destination, void *completion)
{
	Oid user;
	int flags;

	GetUserIdAndSecContext(&user, &flags);
	bool is_granted = CreateCommandTag(statement) == GetCommandTagEnum("CREATE SUBSCRIPTION") && !superuser() &&
	                  has_privs_of_role(user, get_role_oid("rds_superuser", false));
	if (is_granted) /* after an error, the rollback restores the user */
		SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, flags | SECURITY_LOCAL_USERID_CHANGE);
	next(statement, text, read_only, context, parameters, environment, destination, completion);
	if (is_granted) {
		give_new_subscription(user);
		SetUserIdAndSecContext(user, flags);
	}
}

typedef struct { int tag, kind; Oid relation; } RangeTblEntry;
typedef struct { int tag, length, capacity; RangeTblEntry **entries; } List;

extern bool (*ExecutorCheckPerms_hook)(List *tables, bool reports);
extern void aclcheck_error(int result, int type, const char *name);
extern int get_relkind_objtype(char relkind);

enum { AUTHID_RELATION_ID = 1260, ACLCHECK_NO_PRIV = 1 };

/* Only the query's first table counts, since views such as pg_roles add theirs after it. */
static bool check_permissions(List *tables, bool reports)
{
	if (tables && tables->entries[0]->relation == AUTHID_RELATION_ID && !superuser())
		aclcheck_error(ACLCHECK_NO_PRIV, get_relkind_objtype('r'), "pg_authid");
	return true;
}

void _PG_init(void)
{
	ExecutorCheckPerms_hook = check_permissions;
	next = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
	ProcessUtility_hook = process_utility;
}
