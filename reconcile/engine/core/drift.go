package core

// ConditionDrifted marks a machine whose config was changed outside Ichor. Its subject is the fields that differ.
const ConditionDrifted = "Drifted"
