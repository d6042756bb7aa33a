package imdsproxy

// Verb is the hidden subcommand that runs the metadata proxy.
const Verb = "__imds"
