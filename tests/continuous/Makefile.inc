# The continuous backup and its restore.
