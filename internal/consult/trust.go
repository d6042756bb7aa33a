package consult

// TrustsCA is the action of an etcd member that reports a fact of the same name: "true" if the member trusts the
// inventory's CA, and otherwise "false". A member without data reports none.
const TrustsCA = "trusts-ca"
