package fault

// What a server's catalog shows: faults that keep clients out, or will soon.
const (
	XIDWraparound           Code = "xid-wraparound"
	MultixactWraparound     Code = "multixact-wraparound"
	LongTransaction         Code = "long-transaction"
	SequenceExhaustion      Code = "sequence-exhaustion"
	PasswordExpiring        Code = "password-expiring"
	PasswordExpired         Code = "password-expired"
	LoginDenied             Code = "login-denied"
	ServiceLoginDenied      Code = "service-login-denied"
	DatabaseClosed          Code = "database-closed"
	RoleConnectionLimit     Code = "role-connection-limit"
	DatabaseConnectionLimit Code = "database-connection-limit"
	ChecksumFailures        Code = "checksum-failures"
	CollationMismatch       Code = "collation-mismatch"
	CollationRebuild        Code = "collation-rebuild"
)

// IsReplicated reports whether clients meet the fault on every member, although only the leader reports it.
func IsReplicated(c Code) bool {
	return c == PasswordExpired || c == LoginDenied || c == DatabaseClosed
}
