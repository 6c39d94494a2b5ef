# Drops the table `notes`.
/^message Note {/,/^}/d
