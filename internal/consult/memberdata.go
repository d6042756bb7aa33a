package consult

// MemberData is the action of a database host that reports a fact of the same name if its Patroni has data.
const MemberData = "member-data"
