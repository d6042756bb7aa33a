package fault

// The faults of an import by logical replication.
const (
	ImportCopyDiffers         Code = "import-copy-differs"
	ImportCopyStalled         Code = "import-copy-stalled"
	ImportRollbackFailing     Code = "import-rollback-failing"
	ImportSlotLost            Code = "import-slot-lost"
	ImportSlotNearLimit       Code = "import-slot-near-limit"
	ImportSourceUnreachable   Code = "import-source-unreachable"
	ImportSourceWritten       Code = "import-source-written"
	ImportSubscriptionFailing Code = "import-subscription-failing"
	ImportUnfinished          Code = "import-unfinished"
)
