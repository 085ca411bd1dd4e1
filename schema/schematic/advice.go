package schematic

// Declare tells the user how to make a fleet use a schematic file.
const Declare = "name that file in spec.install.schematic.file"

// IsSection reports whether a top-level key marks a document without a kind as a schematic.
func IsSection(key string) bool { return key == "customization" || key == "overlay" }
