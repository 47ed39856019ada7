# Print an optspec for argparse to handle cmd's options that are independent of any subcommand.
function __fish_zkctl_global_optspecs
    string join \n s/servers= context= o/output= timeout= admin= session-timeout= auth= tls ca= ca-password-file= cert= key= key-password-file= any-name user= password-file= kerberos keytab= principal= service= format= h/help V/version
end

function __fish_zkctl_needs_command
    # Figure out if the current invocation already has a command.
    set -l cmd (commandline -opc)
    set -e cmd[1]
    argparse -s (__fish_zkctl_global_optspecs) -- $cmd 2>/dev/null
    or return
    if set -q argv[1]
        # Also print the command, so this can be used to figure out what it is.
        echo $argv[1]
        return 1
    end
    return 0
end

function __fish_zkctl_using_subcommand
    set -l cmd (__fish_zkctl_needs_command)
    test -z "$cmd"
    and return 1
    contains -- $cmd[1] $argv
end

complete -c zkctl -n "__fish_zkctl_needs_command" -s s -l servers -d 'The servers: host:port,...; after the command, only the long form works' -r
complete -c zkctl -n "__fish_zkctl_needs_command" -l context -d 'Use the servers and credentials of this context; see zkctl help context' -r
complete -c zkctl -n "__fish_zkctl_needs_command" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_needs_command" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_needs_command" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_needs_command" -l session-timeout -d 'The session timeout to request; a bare number means milliseconds' -r
complete -c zkctl -n "__fish_zkctl_needs_command" -l auth -d 'An identity, such as digest:user:password; digest:@FILE reads user:password from a file, which keeps it out of the process list' -r
complete -c zkctl -n "__fish_zkctl_needs_command" -l ca -d 'Use TLS, and trust the CAs in this file (PEM, PKCS#12 or JKS)' -r -F
complete -c zkctl -n "__fish_zkctl_needs_command" -l ca-password-file -d 'Read the password of the --ca file from this file' -r -F
complete -c zkctl -n "__fish_zkctl_needs_command" -l cert -d 'The client certificate, for servers that require one' -r -F
complete -c zkctl -n "__fish_zkctl_needs_command" -l key -d 'The private key of --cert, if it is in a separate file' -r -F
complete -c zkctl -n "__fish_zkctl_needs_command" -l key-password-file -d 'Read the password of the private key from this file' -r -F
complete -c zkctl -n "__fish_zkctl_needs_command" -l user -d 'With --password-file, authenticate by SASL (DIGEST-MD5); NAME:PASSWORD is short for --auth digest:NAME:PASSWORD' -r
complete -c zkctl -n "__fish_zkctl_needs_command" -l password-file -d 'Read the user\'s password from this file' -r -F
complete -c zkctl -n "__fish_zkctl_needs_command" -l keytab -d 'The Kerberos keytab (default: the tickets from kinit)' -r -F
complete -c zkctl -n "__fish_zkctl_needs_command" -l principal -d 'The client\'s principal (default: the first one in the keytab or the tickets)' -r
complete -c zkctl -n "__fish_zkctl_needs_command" -l service -d 'The name of the servers\' service in Kerberos' -r
complete -c zkctl -n "__fish_zkctl_needs_command" -l format -d 'zkcli: use the commands and output of Apache\'s zkCli.sh' -r -f -a "zkctl\t'Those of zkctl'
zkcli\t'Those of Apache\'s zkCli.sh, byte for byte'"
complete -c zkctl -n "__fish_zkctl_needs_command" -l tls -d 'Use TLS; without --ca the system\'s CAs are trusted'
complete -c zkctl -n "__fish_zkctl_needs_command" -l any-name -d 'Accept any host name in a server\'s certificate, not only the one in --servers'
complete -c zkctl -n "__fish_zkctl_needs_command" -l kerberos -d 'Authenticate by SASL with Kerberos'
complete -c zkctl -n "__fish_zkctl_needs_command" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_needs_command" -s V -l version -d 'Print version'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "ls" -d 'List the children of a znode'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "tree" -d 'Show a subtree'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "find" -d 'Find znodes by name, data, kind or size'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "get" -d 'Print the data of a znode'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "set" -d 'Set the data of a znode'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "create" -d 'Create a znode'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "edit" -d 'Change the data of a znode in $VISUAL or $EDITOR'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "rm" -d 'Delete znodes; with -R also their descendants'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "stat" -d 'Print the stat of a znode'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "acl" -d 'Show and set ACLs'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "quota" -d 'Show and set quotas'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "watch" -d 'Follow changes below a znode'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "wait" -d 'Wait until a znode exists, is gone or has given data; or for a quorum'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "multi" -d 'Run the writes of a file in one transaction'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "export" -d 'Write a subtree as JSON lines'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "import" -d 'Create the znodes of an export'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "cp" -d 'Copy a subtree, also to other servers'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "mv" -d 'Move a subtree, also to other servers'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "diff" -d 'Compare two subtrees, also of other servers'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "du" -d 'Add up the znodes and bytes of subtrees'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "sessions" -d 'List connected sessions'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "ephemerals" -d 'List ephemerals with their sessions'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "lock" -d 'Run a command while holding a lock'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "elect" -d 'Run a command while being the elected leader'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "health" -d 'Check the health of each server'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "safe-to-stop" -d 'Check that the ensemble keeps its quorum without a server'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "cluster" -d 'Set up, change and recover an ensemble'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "demo" -d 'Run an ensemble on this machine, to try things'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "migrate" -d 'Migrate this machine\'s server from Apache ZooKeeper, or back'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "tls" -d 'Create and check TLS certificates, and enable TLS'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "members" -d 'List the members of the ensemble'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "reconfig" -d 'Change the members of the ensemble'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "config" -d 'Print the configuration of the ensemble'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "top" -d 'Show the load of the servers, busy paths and clients, or slow requests'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "ui" -d 'Browse the tree, the sessions and the ensemble on a full screen'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "log-level" -d 'Show or change the log level of running servers'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "debug" -d 'Collect what a report of a problem needs'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "backup" -d 'Save all data of a running server or ensemble into a file'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "restore" -d 'Replace all data of a standalone server by a backup'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "bench" -d 'Measure throughput and latency'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "word" -d 'Send a four-letter word'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "srvr" -d 'Print the servers\' statistics: word srvr'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "sync" -d 'Wait until the server has caught up with the leader'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "whoami" -d 'Print the identities of the session'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "context" -d 'Keep the servers and credentials of ensembles under names'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "version" -d 'Print the version'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "completions" -d 'Print completions for a shell'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "man" -d 'Print the man page'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "shell" -d 'Start the interactive shell'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "delete" -d 'Delete a znode without children'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "deleteall" -d 'Delete a znode and its descendants, without confirmation'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "getAcl" -d 'Print the ACL of a znode: acl get'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "setAcl" -d 'Set the ACL of a znode: acl set'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "setquota" -d 'Limit a subtree: quota set'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "listquota" -d 'Print limits and usage: quota list'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "delquota" -d 'Remove limits: quota del'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "getEphemerals" -d 'List this session\'s ephemerals'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "getAllChildrenNumber" -d 'Print the number of descendants of a znode'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "addauth" -d 'Add an identity to the session'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "addWatch" -d 'Set a persistent watch; the shell prints its events'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "removewatches" -d 'Remove watches of the session'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "close" -d 'Close the session; the next command of the shell opens a new one'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "connect" -d 'Connect to other servers (shell)'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "cd" -d 'Change the working znode, where relative paths start (shell)'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "pwd" -d 'Print the working znode (shell)'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "source" -d 'Run the commands of a file, up to the first one that fails (shell)'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "history" -d 'Print the recent commands (shell)'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "redo" -d 'Repeat a command from the history (shell)'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "printwatches" -d 'Turn the printing of watch events on or off (shell)'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "quit" -d 'Leave the shell'
complete -c zkctl -n "__fish_zkctl_needs_command" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand ls" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand ls" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand ls" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand ls" -s R -l recursive -d 'List all descendants'
complete -c zkctl -n "__fish_zkctl_using_subcommand ls" -s l -l long -d 'Show kind, size, version, child count and modification time'
complete -c zkctl -n "__fish_zkctl_using_subcommand ls" -s s -l stat -d 'Print the stat of the znode too'
complete -c zkctl -n "__fish_zkctl_using_subcommand ls" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand tree" -s d -l depth -d 'Show at most this many levels' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tree" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand tree" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tree" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tree" -l sizes -d 'Show the size of each znode\'s data'
complete -c zkctl -n "__fish_zkctl_using_subcommand tree" -l data -d 'Show the start of each znode\'s data'
complete -c zkctl -n "__fish_zkctl_using_subcommand tree" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -s n -l name -d 'The name, with * for any characters and ? for one' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -l data -d 'The data contains this text' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -s k -l kind -d 'persistent or ephemeral' -r -f -a "persistent\t''
ephemeral\t''"
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -l bytes -d 'The data has at least this many bytes' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -l children -d 'The znode has at least N children' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -s d -l depth -d 'Search at most this many levels' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand find" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand get" -l as -d 'How to show the data' -r -f -a "auto\t'Into a file or pipe the exact bytes; on a terminal text as it is, other data as a hex dump'
text\t'As text with a newline; invalid UTF-8 becomes U+FFFD'
raw\t'The bytes and nothing else, without a newline'
hex\t'A hex dump'
base64\t'Base64'
json\t'As indented JSON; an error if the data is not JSON'"
complete -c zkctl -n "__fish_zkctl_using_subcommand get" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand get" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand get" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand get" -s s -l stat -d 'Print the stat too'
complete -c zkctl -n "__fish_zkctl_using_subcommand get" -s w -l watch -d 'Print the data again after each change, until Ctrl-C or --timeout'
complete -c zkctl -n "__fish_zkctl_using_subcommand get" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c zkctl -n "__fish_zkctl_using_subcommand set" -s f -l file -d 'Read the data from a file (-: standard input)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand set" -s v -l version -d 'Only change it if it still has this version' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand set" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand set" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand set" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand set" -s b -l base64 -d 'The data is base64'
complete -c zkctl -n "__fish_zkctl_using_subcommand set" -s s -l stat -d 'Print the stat'
complete -c zkctl -n "__fish_zkctl_using_subcommand set" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -s f -l file -d 'Read the data from a file (-: standard input)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -l acl -d 'The ACL as an option, for a znode without data' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -s t -l ttl -d 'Deleted after this time without a change, if it has no children (5s; 5000 means ms)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -s b -l base64 -d 'The data is base64'
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -s e -l ephemeral -d 'Ephemeral: deleted when the session ends; outside the shell, when this command ends'
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -s s -l sequential -d 'Sequential: append a counter to the name'
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -s c -l container -d 'Container: deleted after its last child is deleted'
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -s p -l parents -d 'Create missing parents, persistent and without data'
complete -c zkctl -n "__fish_zkctl_using_subcommand create" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand edit" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand edit" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand edit" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand edit" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand rm" -s v -l version -d 'Only delete it if it still has this version' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand rm" -l limit -d 'Ask for confirmation above N znodes' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand rm" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand rm" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand rm" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand rm" -s R -l recursive -d 'Also delete all descendants'
complete -c zkctl -n "__fish_zkctl_using_subcommand rm" -s y -l yes -d 'Do not ask for confirmation'
complete -c zkctl -n "__fish_zkctl_using_subcommand rm" -s n -l dry-run -d 'Print what would be deleted, and delete nothing'
complete -c zkctl -n "__fish_zkctl_using_subcommand rm" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand stat" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand stat" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand stat" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand stat" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and not __fish_seen_subcommand_from get set help" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and not __fish_seen_subcommand_from get set help" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and not __fish_seen_subcommand_from get set help" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and not __fish_seen_subcommand_from get set help" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and not __fish_seen_subcommand_from get set help" -f -a "get" -d 'Print the ACL of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and not __fish_seen_subcommand_from get set help" -f -a "set" -d 'Set the ACL of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and not __fish_seen_subcommand_from get set help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from get" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from get" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from get" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from get" -s R -l recursive -d 'Include all descendants'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from get" -s s -l stat -d 'Print the stat too'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from get" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from set" -s v -l version -d 'Only change it if the ACL still has this version' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from set" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from set" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from set" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from set" -s R -l recursive -d 'Include all descendants'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from set" -s s -l stat -d 'Print the stat'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from set" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from help" -f -a "get" -d 'Print the ACL of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from help" -f -a "set" -d 'Set the ACL of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand acl; and __fish_seen_subcommand_from help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and not __fish_seen_subcommand_from set list del help" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and not __fish_seen_subcommand_from set list del help" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and not __fish_seen_subcommand_from set list del help" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and not __fish_seen_subcommand_from set list del help" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and not __fish_seen_subcommand_from set list del help" -f -a "set" -d 'Limit a subtree'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and not __fish_seen_subcommand_from set list del help" -f -a "list" -d 'Print limits and usage of one subtree, or of all subtrees with a quota'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and not __fish_seen_subcommand_from set list del help" -f -a "del" -d 'Remove limits of a subtree'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and not __fish_seen_subcommand_from set list del help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from set" -s n -l count -d 'Soft limit on the number of znodes, including the root; exceeding it is only logged' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from set" -s b -l bytes -d 'Soft limit on the bytes of data; exceeding it is only logged' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from set" -s N -l hard-count -d 'Hard limit on the number of znodes; needs enforceQuota=true on the server' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from set" -s B -l hard-bytes -d 'Hard limit on the bytes of data; needs enforceQuota=true on the server' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from set" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from set" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from set" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from set" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from list" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from list" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from del" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from del" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from del" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from del" -s n -l count -d 'The soft limit of znodes'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from del" -s b -l bytes -d 'The soft limit of bytes'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from del" -s N -l hard-count -d 'The hard limit of znodes'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from del" -s B -l hard-bytes -d 'The hard limit of bytes'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from del" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from help" -f -a "set" -d 'Limit a subtree'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from help" -f -a "list" -d 'Print limits and usage of one subtree, or of all subtrees with a quota'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from help" -f -a "del" -d 'Remove limits of a subtree'
complete -c zkctl -n "__fish_zkctl_using_subcommand quota; and __fish_seen_subcommand_from help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand watch" -s c -l count -d 'Exit after N changes' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand watch" -l exec -d 'Run a shell command for each change, with ZKCTL_EVENT and ZKCTL_PATH set' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand watch" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand watch" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand watch" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand watch" -s 1 -l one -d 'Watch only the znode and its list of children, not all descendants'
complete -c zkctl -n "__fish_zkctl_using_subcommand watch" -s d -l data -d 'Show the data of created and changed znodes'
complete -c zkctl -n "__fish_zkctl_using_subcommand watch" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand wait" -l data -d 'Wait until the znode has this data' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand wait" -l children -d 'Wait until the znode has at least N children' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand wait" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand wait" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand wait" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand wait" -l quorum -d 'Instead of a znode: wait until the servers of -s serve in a quorum'
complete -c zkctl -n "__fish_zkctl_using_subcommand wait" -l synced -d 'Instead of a znode: wait until the servers of -s have caught up with the leader'
complete -c zkctl -n "__fish_zkctl_using_subcommand wait" -l gone -d 'Wait until the znode is gone'
complete -c zkctl -n "__fish_zkctl_using_subcommand wait" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand multi" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand multi" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand multi" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand multi" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand export" -s f -l file -d 'Write to this file, which must not exist (default or -: standard output)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand export" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand export" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand export" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand export" -l no-acl -d 'Leave out ACLs'
complete -c zkctl -n "__fish_zkctl_using_subcommand export" -l ephemerals -d 'Include ephemerals'
complete -c zkctl -n "__fish_zkctl_using_subcommand export" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand import" -l to -d 'Use this path for the root of the imported subtree' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand import" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand import" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand import" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand import" -l overwrite -d 'Overwrite existing znodes'
complete -c zkctl -n "__fish_zkctl_using_subcommand import" -l skip -d 'Leave existing znodes unchanged'
complete -c zkctl -n "__fish_zkctl_using_subcommand import" -l no-acl -d 'Do not copy ACLs: new znodes are open to everyone'
complete -c zkctl -n "__fish_zkctl_using_subcommand import" -l exact -d 'Give new znodes the data versions of the source, not 0'
complete -c zkctl -n "__fish_zkctl_using_subcommand import" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand cp" -l to-servers -d 'Write the copy to these servers' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cp" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cp" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cp" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cp" -l overwrite -d 'Overwrite existing znodes'
complete -c zkctl -n "__fish_zkctl_using_subcommand cp" -l skip -d 'Leave existing znodes unchanged'
complete -c zkctl -n "__fish_zkctl_using_subcommand cp" -l no-acl -d 'Do not copy ACLs: new znodes are open to everyone'
complete -c zkctl -n "__fish_zkctl_using_subcommand cp" -l exact -d 'Give new znodes the data versions of the source, not 0'
complete -c zkctl -n "__fish_zkctl_using_subcommand cp" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand mv" -l to-servers -d 'Write the copy to these servers' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand mv" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand mv" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand mv" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand mv" -l overwrite -d 'Overwrite existing znodes'
complete -c zkctl -n "__fish_zkctl_using_subcommand mv" -l skip -d 'Leave existing znodes unchanged'
complete -c zkctl -n "__fish_zkctl_using_subcommand mv" -l no-acl -d 'Do not copy ACLs: new znodes are open to everyone'
complete -c zkctl -n "__fish_zkctl_using_subcommand mv" -l exact -d 'Give new znodes the data versions of the source, not 0'
complete -c zkctl -n "__fish_zkctl_using_subcommand mv" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand diff" -l to-servers -d 'Read the second subtree from these servers' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand diff" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand diff" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand diff" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand diff" -l acl -d 'Compare ACLs too'
complete -c zkctl -n "__fish_zkctl_using_subcommand diff" -l ephemerals -d 'Include ephemerals'
complete -c zkctl -n "__fish_zkctl_using_subcommand diff" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand du" -s l -l limit -d 'Show only the N largest subtrees' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand du" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand du" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand du" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand du" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand sessions" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand sessions" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand sessions" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand sessions" -s a -l all -d 'Ask all members of the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand sessions" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand ephemerals" -l session -d 'Only those of this session (0x...)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand ephemerals" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand ephemerals" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand ephemerals" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand ephemerals" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand lock" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand lock" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand lock" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand lock" -l try-once -d 'Fail at once if another session holds the lock'
complete -c zkctl -n "__fish_zkctl_using_subcommand lock" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand elect" -l value -d 'The value that identifies this leader (default: HOST:PID)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand elect" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand elect" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand elect" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand elect" -l who -d 'Print the current leader and do not take part'
complete -c zkctl -n "__fish_zkctl_using_subcommand elect" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand health" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand health" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand health" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand health" -s a -l all -d 'All members of the ensemble, not only the servers of -s'
complete -c zkctl -n "__fish_zkctl_using_subcommand health" -l synced -d 'Also require that the server has caught up with the leader'
complete -c zkctl -n "__fish_zkctl_using_subcommand health" -l alive -d 'Only require an answer, even without a quorum (for liveness probes)'
complete -c zkctl -n "__fish_zkctl_using_subcommand health" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand safe-to-stop" -l id -d 'The server\'s id, if the server cannot report it' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand safe-to-stop" -l wait -d 'How long to wait until it is safe, such as 30 (seconds) or 2m' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand safe-to-stop" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand safe-to-stop" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand safe-to-stop" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand safe-to-stop" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "init" -d 'Make this host\'s server a member of a new ensemble; run the same command on each host'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "join" -d 'Add this host\'s server to the ensemble of -s'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "admit" -d 'On a member: let a new host connect, where members check certificates or Kerberos names'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "remove" -d 'Remove a member from the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "save-list" -d 'Write the list of members that is in force into this host\'s settings'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "replace" -d 'Replace this member\'s data by the leader\'s; with an id, take the place of that dead member'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "recover" -d 'Go on from this host\'s data after a quorum is lost for good, or from a backup'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "move-leader" -d 'Make a member the leader'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "reset" -d 'Start over: set this host\'s data aside, and run an empty standalone server'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "status" -d 'Show the members, and whether each may be stopped'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and not __fish_seen_subcommand_from init join admit remove save-list replace recover move-leader reset status help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l id -d 'This host\'s id, if its name and addresses match none or several of the hosts' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l client-port -d 'The port for clients' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l listen -d 'Where the port for clients listens' -r -f -a "all\t'Every address of the host'
host\t'Only the address by which the other members reach it'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l ports -d 'The ports for other servers: quorum and election' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l conf -d 'The server\'s settings' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l data-dir -d 'The data directory, if the settings name none' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l start -d 'The command that starts the server with the new settings' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l stop -d 'The command that stops the server before its data is set aside (default, unless --start is given: systemctl stop zk-agent)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l reconfig -d 'Let permitted clients change the members too. The server then rewrites its configuration, so /etc/zk-agent will belong to the user zk-agent'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -l set-aside -d 'Set this host\'s znodes aside, and take those of the others'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -s n -l dry-run -d 'Only check, and print the settings'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from init" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l id -d 'The new member\'s id (default: the one that this host had, or the highest plus one)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l host -d 'The name at which other members reach this host (default: its host name)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l ssh -d 'The command instead of ssh that runs cluster admit on a member, where that is needed' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l client-port -d 'The port for clients' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l listen -d 'Where the port for clients listens' -r -f -a "all\t'Every address of the host'
host\t'Only the address by which the other members reach it'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l ports -d 'The ports for other servers: quorum and election' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l conf -d 'The server\'s settings' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l data-dir -d 'The data directory, if the settings name none' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l start -d 'The command that starts the server with the new settings' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l stop -d 'The command that stops the server before its data is set aside (default, unless --start is given: systemctl stop zk-agent)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l observer -d 'Join as an observer, without a vote'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l set-aside -d 'Set this host\'s znodes aside, and take those of the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -l sudo -d 'Run cluster admit there with sudo'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -s n -l dry-run -d 'Only check, and print the settings'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from join" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from admit" -l id -d 'Its id (default: the highest plus one)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from admit" -l client-port -d 'The port for clients' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from admit" -l listen -d 'Where the port for clients listens' -r -f -a "all\t'Every address of the host'
host\t'Only the address by which the other members reach it'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from admit" -l ports -d 'The ports for other servers: quorum and election' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from admit" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from admit" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from admit" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from admit" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from remove" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from remove" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from remove" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from remove" -l force -d 'Skip zkctl\'s check that the remaining members are a quorum'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from remove" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from save-list" -l conf -d 'The server\'s settings' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from save-list" -l reload -d 'The command that has the server read them' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from save-list" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from save-list" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from save-list" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from save-list" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l id -d 'The new member\'s id (default: the one that this host had, or the highest plus one)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l host -d 'The name at which other members reach this host (default: its host name)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l ssh -d 'The command instead of ssh that runs cluster admit on a member, where that is needed' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l client-port -d 'The port for clients' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l listen -d 'Where the port for clients listens' -r -f -a "all\t'Every address of the host'
host\t'Only the address by which the other members reach it'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l ports -d 'The ports for other servers: quorum and election' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l conf -d 'The server\'s settings' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l data-dir -d 'The data directory, if the settings name none' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l start -d 'The command that starts the server with the new settings' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l stop -d 'The command that stops the server before its data is set aside (default, unless --start is given: systemctl stop zk-agent)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l observer -d 'Join as an observer, without a vote'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l set-aside -d 'Set this host\'s znodes aside, and take those of the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -l sudo -d 'Run cluster admit there with sudo'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s n -l dry-run -d 'Only check, and print the settings'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from replace" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l from -d 'A backup: its file or folder, the folder of all backups for the newest, or - for standard input' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l epoch -d 'The new epoch (default: 1000 above the highest that is known)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l id -d 'This host\'s id, if its name and addresses match none or several of the hosts' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l client-port -d 'The port for clients' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l listen -d 'Where the port for clients listens' -r -f -a "all\t'Every address of the host'
host\t'Only the address by which the other members reach it'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l ports -d 'The ports for other servers: quorum and election' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l conf -d 'The server\'s settings' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l data-dir -d 'The data directory, if the settings name none' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l start -d 'The command that starts the server with the new settings' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l stop -d 'The command that stops the server before its data is set aside (default, unless --start is given: systemctl stop zk-agent)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s y -l yes -d 'Confirm that later writes are lost, and that the members which do not answer are off'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s n -l dry-run -d 'Only check, and print the settings'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from recover" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from move-leader" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from move-leader" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from move-leader" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from move-leader" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l conf -d 'The server\'s settings' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l data-dir -d 'The data directory, if the settings name none' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l start -d 'The command that starts the server with the new settings' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l stop -d 'The command that stops the server before its data is set aside (default, unless --start is given: systemctl stop zk-agent)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s y -l yes -d 'Do not ask for confirmation'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s n -l dry-run -d 'Only check, and print the settings'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from status" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from status" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from status" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from status" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "init" -d 'Make this host\'s server a member of a new ensemble; run the same command on each host'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "join" -d 'Add this host\'s server to the ensemble of -s'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "admit" -d 'On a member: let a new host connect, where members check certificates or Kerberos names'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "remove" -d 'Remove a member from the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "save-list" -d 'Write the list of members that is in force into this host\'s settings'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "replace" -d 'Replace this member\'s data by the leader\'s; with an id, take the place of that dead member'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "recover" -d 'Go on from this host\'s data after a quorum is lost for good, or from a backup'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "move-leader" -d 'Make a member the leader'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "reset" -d 'Start over: set this host\'s data aside, and run an empty standalone server'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "status" -d 'Show the members, and whether each may be stopped'
complete -c zkctl -n "__fish_zkctl_using_subcommand cluster; and __fish_seen_subcommand_from help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and not __fish_seen_subcommand_from up down status help" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and not __fish_seen_subcommand_from up down status help" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and not __fish_seen_subcommand_from up down status help" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and not __fish_seen_subcommand_from up down status help" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and not __fish_seen_subcommand_from up down status help" -f -a "up" -d 'Start the servers, and wait until they serve'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and not __fish_seen_subcommand_from up down status help" -f -a "down" -d 'Stop the servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and not __fish_seen_subcommand_from up down status help" -f -a "status" -d 'Show the state of the servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and not __fish_seen_subcommand_from up down status help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from up" -l dir -d 'The demo\'s directory (default: zk-agent/demo in $XDG_STATE_HOME or ~/.local/state)' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from up" -l servers -d 'Number of servers of a new demo' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from up" -l port -d 'First client port of a new demo; ports that are taken are replaced by free ones' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from up" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from up" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from up" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from up" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from down" -l dir -d 'The demo\'s directory (default: zk-agent/demo in $XDG_STATE_HOME or ~/.local/state)' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from down" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from down" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from down" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from down" -l purge -d 'Also remove the data'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from down" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from status" -l dir -d 'The demo\'s directory (default: zk-agent/demo in $XDG_STATE_HOME or ~/.local/state)' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from status" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from status" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from status" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from status" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from help" -f -a "up" -d 'Start the servers, and wait until they serve'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from help" -f -a "down" -d 'Stop the servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from help" -f -a "status" -d 'Show the state of the servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand demo; and __fish_seen_subcommand_from help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and not __fish_seen_subcommand_from from-zookeeper back-to-zookeeper in-place help" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and not __fish_seen_subcommand_from from-zookeeper back-to-zookeeper in-place help" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and not __fish_seen_subcommand_from from-zookeeper back-to-zookeeper in-place help" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and not __fish_seen_subcommand_from from-zookeeper back-to-zookeeper in-place help" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and not __fish_seen_subcommand_from from-zookeeper back-to-zookeeper in-place help" -f -a "from-zookeeper" -d 'Copy the settings and data of Apache\'s server, and start zk-agent in its place'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and not __fish_seen_subcommand_from from-zookeeper back-to-zookeeper in-place help" -f -a "back-to-zookeeper" -d 'Export the current data for Apache\'s server, and start that again'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and not __fish_seen_subcommand_from from-zookeeper back-to-zookeeper in-place help" -f -a "in-place" -d 'Switch one ensemble member to the other program; it keeps its zoo.cfg and data directory'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and not __fish_seen_subcommand_from from-zookeeper back-to-zookeeper in-place help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -l conf -d 'The zoo.cfg of Apache\'s server, or the directory that contains it' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -l to -d 'The settings of zk-agent' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -l data-dir -d 'The data directory of zk-agent' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -l stop -d 'The command that stops the running server and waits for its exit' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -l start -d 'The command that starts the other server' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -l options-taken -d 'Java options that zkctl cannot read or convert have been written into zoo.cfg'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -s n -l dry-run -d 'Only show what would be done'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -s y -l yes -d 'Do not ask for confirmation'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -l force -d 'Continue even if the ensemble loses its quorum meanwhile, or its release or a certificate is refused'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from from-zookeeper" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -l to -d 'The settings of zk-agent' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -l data-dir -d 'The data directory of zk-agent' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -l stop -d 'The command that stops the running server and waits for its exit' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -l start -d 'The command that starts the other server' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -s n -l dry-run -d 'Only show what would be done'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -s y -l yes -d 'Do not ask for confirmation'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -l force -d 'Continue even if the ensemble loses its quorum meanwhile, or its release or a certificate is refused'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -l extended-types -d 'Apache\'s server runs with -Dzookeeper.extendedTypesEnabled=true and keeps znodes with a TTL'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -l options-taken -d 'Do not compare the settings of the two servers; Apache\'s have been taken care of'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from back-to-zookeeper" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l members -d 'Client addresses (without TLS) of all members, this member first' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l stop -d 'The bash command that stops the running server' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l start -d 'The bash command that starts the other server and returns' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l zk-agent -d 'The zk-agent program (default: beside zkctl, or in the PATH)' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l wait -d 'Time limit for each wait: for the stop, the start and the catching up' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l leader-last -d 'Allow this member to be the leader, because all others are migrated'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l force -d 'Continue even if this member is the leader, some members do not serve, or their release or a certificate is refused'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l options-taken -d 'Java options that zoo.cfg lacks, or that zkctl cannot read, have been taken care of'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -l extended-types -d 'Apache\'s server runs with -Dzookeeper.extendedTypesEnabled=true and keeps znodes with a TTL'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -s n -l dry-run -d 'Only run the checks'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from in-place" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from help" -f -a "from-zookeeper" -d 'Copy the settings and data of Apache\'s server, and start zk-agent in its place'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from help" -f -a "back-to-zookeeper" -d 'Export the current data for Apache\'s server, and start that again'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from help" -f -a "in-place" -d 'Switch one ensemble member to the other program; it keeps its zoo.cfg and data directory'
complete -c zkctl -n "__fish_zkctl_using_subcommand migrate; and __fish_seen_subcommand_from help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -f -a "init" -d 'Create a CA, a certificate for each host and one for clients'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -f -a "enable" -d 'Switch on TLS in a running ensemble, for clients and between servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -f -a "host" -d 'Issue certificates for more hosts, with the CA of tls init'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -f -a "client" -d 'Issue a certificate for another client'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -f -a "renew" -d 'Reissue the certificates of a folder, with the same names'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -f -a "check" -d 'Check the certificates of a file, a zoo.cfg, or a server (host:port)'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and not __fish_seen_subcommand_from init enable host client renew check help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from init" -l also -d 'Another name in each host\'s certificate, such as that of a Service; may be repeated' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from init" -l dir -d 'The directory for the new files' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from init" -l days -d 'Validity of the certificates in days; the CA is valid for ten years' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from init" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from init" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from init" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from init" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -l dir -d 'The directory that tls init has created' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -l port -d 'The port for clients with TLS' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -l conf -d 'The servers\' settings, on each host' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -l ssh -d 'Run commands on a host by COMMAND HOST SCRIPT (default: ssh, and directly on this host)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -l restart -d 'The command that restarts the server of a host' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -l wait -d 'How long to wait until a server may be stopped, and until it is back' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -l sudo -d 'Become root on the hosts by sudo, which must not ask for a password'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -s n -l dry-run -d 'Only print the steps'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -s y -l yes -d 'Restart a standalone server without asking; its clients wait meanwhile'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from enable" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from host" -l also -d 'Another name in each host\'s certificate, such as that of a Service; may be repeated' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from host" -l dir -d 'The directory for the new files' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from host" -l days -d 'Validity of the certificates in days; the CA is valid for ten years' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from host" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from host" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from host" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from host" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from client" -l dir -d 'The folder of the CA' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from client" -l days -d 'Days for which the certificate is valid' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from client" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from client" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from client" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from client" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from renew" -l dir -d 'The folder of the CA' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from renew" -l days -d 'Days for which certificates are valid' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from renew" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from renew" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from renew" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from renew" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from check" -l ca -d 'The CA\'s certificate' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from check" -l cert -d 'A client\'s certificate with its key, for servers that ask for one' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from check" -l password-file -d 'Read the password of the checked files from this file' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from check" -l ca-password-file -d 'Read the password of the CA\'s file from this file' -r -F
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from check" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from check" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from check" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from check" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from help" -f -a "init" -d 'Create a CA, a certificate for each host and one for clients'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from help" -f -a "enable" -d 'Switch on TLS in a running ensemble, for clients and between servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from help" -f -a "host" -d 'Issue certificates for more hosts, with the CA of tls init'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from help" -f -a "client" -d 'Issue a certificate for another client'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from help" -f -a "renew" -d 'Reissue the certificates of a folder, with the same names'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from help" -f -a "check" -d 'Check the certificates of a file, a zoo.cfg, or a server (host:port)'
complete -c zkctl -n "__fish_zkctl_using_subcommand tls; and __fish_seen_subcommand_from help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand members" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand members" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand members" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand members" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -l add -d 'Servers to add or change: N=host:port:port:role;port,...' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -l remove -d 'Ids of servers to remove' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -l members -d 'The whole new membership: server.N=..., separated by commas' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -l file -d 'Read the whole new membership from a file' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -s v -l version -d 'Only if the configuration has this version (hex)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -s s -l stat -d 'Print the stat too'
complete -c zkctl -n "__fish_zkctl_using_subcommand reconfig" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand config" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand config" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand config" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand config" -s c -l clients -d 'Print only the version and the client addresses'
complete -c zkctl -n "__fish_zkctl_using_subcommand config" -s s -l stat -d 'Print the stat too'
complete -c zkctl -n "__fish_zkctl_using_subcommand config" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand top" -s n -l limit -d 'With a view (paths, clients or slow): the most rows for each server' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand top" -s i -l interval -d 'Refresh interval, such as 2 (seconds) or 500ms' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand top" -s c -l count -d 'Stop after N refreshes' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand top" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand top" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand top" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand top" -s a -l all -d 'All members of the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand top" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c zkctl -n "__fish_zkctl_using_subcommand ui" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand ui" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand ui" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand ui" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand log-level" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand log-level" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand log-level" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand log-level" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and not __fish_seen_subcommand_from bundle help" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and not __fish_seen_subcommand_from bundle help" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and not __fish_seen_subcommand_from bundle help" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and not __fish_seen_subcommand_from bundle help" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and not __fish_seen_subcommand_from bundle help" -f -a "bundle" -d 'Pack settings, metrics, health, log and status into one file for a report'
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and not __fish_seen_subcommand_from bundle help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and __fish_seen_subcommand_from bundle" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and __fish_seen_subcommand_from bundle" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and __fish_seen_subcommand_from bundle" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and __fish_seen_subcommand_from bundle" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and __fish_seen_subcommand_from help" -f -a "bundle" -d 'Pack settings, metrics, health, log and status into one file for a report'
complete -c zkctl -n "__fish_zkctl_using_subcommand debug; and __fish_seen_subcommand_from help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand backup" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand backup" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand backup" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand backup" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand restore" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand restore" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand restore" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand restore" -s y -l yes -d 'Do not ask for confirmation'
complete -c zkctl -n "__fish_zkctl_using_subcommand restore" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -s n -l connections -d 'Connections, each with a session, spread over the servers' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -s d -l depth -d 'Outstanding requests per connection (default: 1; with --rate at most 1000)' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -s r -l rate -d 'Open loop: requests per second over all connections' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -s t -l seconds -d 'How long to measure, such as 30 (seconds) or 2m' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -l warmup -d 'How long to run before measuring' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -s b -l bytes -d 'Bytes of data of each znode' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -s z -l znodes -d 'Znodes that are read and written' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -l reads -d 'Percentage of reads in the mixed workload' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -l threads -d 'Threads of the generator' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -l below -d 'The parent of the run\'s temporary znodes' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand bench" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c zkctl -n "__fish_zkctl_using_subcommand word" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand word" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand word" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand word" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand srvr" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand srvr" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand srvr" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand srvr" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand sync" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand sync" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand sync" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand sync" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand whoami" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand whoami" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand whoami" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand whoami" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and not __fish_seen_subcommand_from list set use remove help" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and not __fish_seen_subcommand_from list set use remove help" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and not __fish_seen_subcommand_from list set use remove help" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and not __fish_seen_subcommand_from list set use remove help" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and not __fish_seen_subcommand_from list set use remove help" -f -a "list" -d 'List the contexts'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and not __fish_seen_subcommand_from list set use remove help" -f -a "set" -d 'Create or change a context from --servers, --admin, --auth and the options for security'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and not __fish_seen_subcommand_from list set use remove help" -f -a "use" -d 'Choose the context of commands that name none'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and not __fish_seen_subcommand_from list set use remove help" -f -a "remove" -d 'Remove a context'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and not __fish_seen_subcommand_from list set use remove help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from list" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from list" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from list" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from set" -l unset -d 'Remove this option from the context' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from set" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from set" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from set" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from set" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from use" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from use" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from use" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from use" -l none -d 'Use no context'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from use" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from remove" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from remove" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from remove" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from remove" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from help" -f -a "list" -d 'List the contexts'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from help" -f -a "set" -d 'Create or change a context from --servers, --admin, --auth and the options for security'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from help" -f -a "use" -d 'Choose the context of commands that name none'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from help" -f -a "remove" -d 'Remove a context'
complete -c zkctl -n "__fish_zkctl_using_subcommand context; and __fish_seen_subcommand_from help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand version" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand version" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand version" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand version" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand completions" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand completions" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand completions" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand completions" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand man" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand man" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand man" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand man" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand shell" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand shell" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand shell" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand shell" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand delete" -s v -d 'Only delete it if it still has this version' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand delete" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand delete" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand delete" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand delete" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand deleteall" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand deleteall" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand deleteall" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand deleteall" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand getAcl" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand getAcl" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand getAcl" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand getAcl" -s R -l recursive -d 'Include all descendants'
complete -c zkctl -n "__fish_zkctl_using_subcommand getAcl" -s s -l stat -d 'Print the stat too'
complete -c zkctl -n "__fish_zkctl_using_subcommand getAcl" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand setAcl" -s v -l version -d 'Only change it if the ACL still has this version' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand setAcl" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand setAcl" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand setAcl" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand setAcl" -s R -l recursive -d 'Include all descendants'
complete -c zkctl -n "__fish_zkctl_using_subcommand setAcl" -s s -l stat -d 'Print the stat'
complete -c zkctl -n "__fish_zkctl_using_subcommand setAcl" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand setquota" -s n -l count -d 'Soft limit on the number of znodes, including the root; exceeding it is only logged' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand setquota" -s b -l bytes -d 'Soft limit on the bytes of data; exceeding it is only logged' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand setquota" -s N -l hard-count -d 'Hard limit on the number of znodes; needs enforceQuota=true on the server' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand setquota" -s B -l hard-bytes -d 'Hard limit on the bytes of data; needs enforceQuota=true on the server' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand setquota" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand setquota" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand setquota" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand setquota" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand listquota" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand listquota" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand listquota" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand listquota" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand delquota" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand delquota" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand delquota" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand delquota" -s n -l count -d 'The soft limit of znodes'
complete -c zkctl -n "__fish_zkctl_using_subcommand delquota" -s b -l bytes -d 'The soft limit of bytes'
complete -c zkctl -n "__fish_zkctl_using_subcommand delquota" -s N -l hard-count -d 'The hard limit of znodes'
complete -c zkctl -n "__fish_zkctl_using_subcommand delquota" -s B -l hard-bytes -d 'The hard limit of bytes'
complete -c zkctl -n "__fish_zkctl_using_subcommand delquota" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand getEphemerals" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand getEphemerals" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand getEphemerals" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand getEphemerals" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand getAllChildrenNumber" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand getAllChildrenNumber" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand getAllChildrenNumber" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand getAllChildrenNumber" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand addauth" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand addauth" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand addauth" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand addauth" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand addWatch" -s m -l mode -d 'PERSISTENT or PERSISTENT_RECURSIVE' -r -f -a "PERSISTENT\t''
PERSISTENT_RECURSIVE\t''"
complete -c zkctl -n "__fish_zkctl_using_subcommand addWatch" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand addWatch" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand addWatch" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand addWatch" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand removewatches" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand removewatches" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand removewatches" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand removewatches" -s c -d 'Child watches'
complete -c zkctl -n "__fish_zkctl_using_subcommand removewatches" -s d -d 'Data watches'
complete -c zkctl -n "__fish_zkctl_using_subcommand removewatches" -s p -d 'Persistent watches'
complete -c zkctl -n "__fish_zkctl_using_subcommand removewatches" -s r -d 'Persistent recursive watches'
complete -c zkctl -n "__fish_zkctl_using_subcommand removewatches" -s a -d 'All watches'
complete -c zkctl -n "__fish_zkctl_using_subcommand removewatches" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand close" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand close" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand close" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand close" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand connect" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand connect" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand connect" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand connect" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand cd" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand cd" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cd" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand cd" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand pwd" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand pwd" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand pwd" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand pwd" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand source" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand source" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand source" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand source" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand history" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand history" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand history" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand history" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand redo" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand redo" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand redo" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand redo" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand printwatches" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand printwatches" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand printwatches" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand printwatches" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand quit" -s o -l output -d 'Output format: table (default on a terminal), plain (default otherwise) or json' -r -f -a "table\t'Aligned columns with headings, for people'
json\t'JSON; for watch and export one object per line'
plain\t'Tab-separated fields, one record per line, for scripts'"
complete -c zkctl -n "__fish_zkctl_using_subcommand quit" -l timeout -d 'Time limit for the command, or for each request of one on a subtree, such as 5 (seconds), 500ms or 2m; for lock and elect, the wait for their turn. These two, watch and wait have none by default' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quit" -l admin -d 'The admin port, for the commands that use it: host:port, a URL or a socket\'s path' -r
complete -c zkctl -n "__fish_zkctl_using_subcommand quit" -s h -l help -d 'Print help'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "ls" -d 'List the children of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "tree" -d 'Show a subtree'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "find" -d 'Find znodes by name, data, kind or size'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "get" -d 'Print the data of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "set" -d 'Set the data of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "create" -d 'Create a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "edit" -d 'Change the data of a znode in $VISUAL or $EDITOR'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "rm" -d 'Delete znodes; with -R also their descendants'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "stat" -d 'Print the stat of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "acl" -d 'Show and set ACLs'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "quota" -d 'Show and set quotas'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "watch" -d 'Follow changes below a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "wait" -d 'Wait until a znode exists, is gone or has given data; or for a quorum'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "multi" -d 'Run the writes of a file in one transaction'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "export" -d 'Write a subtree as JSON lines'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "import" -d 'Create the znodes of an export'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "cp" -d 'Copy a subtree, also to other servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "mv" -d 'Move a subtree, also to other servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "diff" -d 'Compare two subtrees, also of other servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "du" -d 'Add up the znodes and bytes of subtrees'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "sessions" -d 'List connected sessions'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "ephemerals" -d 'List ephemerals with their sessions'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "lock" -d 'Run a command while holding a lock'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "elect" -d 'Run a command while being the elected leader'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "health" -d 'Check the health of each server'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "safe-to-stop" -d 'Check that the ensemble keeps its quorum without a server'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "cluster" -d 'Set up, change and recover an ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "demo" -d 'Run an ensemble on this machine, to try things'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "migrate" -d 'Migrate this machine\'s server from Apache ZooKeeper, or back'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "tls" -d 'Create and check TLS certificates, and enable TLS'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "members" -d 'List the members of the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "reconfig" -d 'Change the members of the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "config" -d 'Print the configuration of the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "top" -d 'Show the load of the servers, busy paths and clients, or slow requests'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "ui" -d 'Browse the tree, the sessions and the ensemble on a full screen'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "log-level" -d 'Show or change the log level of running servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "debug" -d 'Collect what a report of a problem needs'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "backup" -d 'Save all data of a running server or ensemble into a file'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "restore" -d 'Replace all data of a standalone server by a backup'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "bench" -d 'Measure throughput and latency'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "word" -d 'Send a four-letter word'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "srvr" -d 'Print the servers\' statistics: word srvr'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "sync" -d 'Wait until the server has caught up with the leader'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "whoami" -d 'Print the identities of the session'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "context" -d 'Keep the servers and credentials of ensembles under names'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "version" -d 'Print the version'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "completions" -d 'Print completions for a shell'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "man" -d 'Print the man page'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "shell" -d 'Start the interactive shell'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "delete" -d 'Delete a znode without children'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "deleteall" -d 'Delete a znode and its descendants, without confirmation'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "getAcl" -d 'Print the ACL of a znode: acl get'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "setAcl" -d 'Set the ACL of a znode: acl set'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "setquota" -d 'Limit a subtree: quota set'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "listquota" -d 'Print limits and usage: quota list'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "delquota" -d 'Remove limits: quota del'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "getEphemerals" -d 'List this session\'s ephemerals'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "getAllChildrenNumber" -d 'Print the number of descendants of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "addauth" -d 'Add an identity to the session'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "addWatch" -d 'Set a persistent watch; the shell prints its events'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "removewatches" -d 'Remove watches of the session'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "close" -d 'Close the session; the next command of the shell opens a new one'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "connect" -d 'Connect to other servers (shell)'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "cd" -d 'Change the working znode, where relative paths start (shell)'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "pwd" -d 'Print the working znode (shell)'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "source" -d 'Run the commands of a file, up to the first one that fails (shell)'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "history" -d 'Print the recent commands (shell)'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "redo" -d 'Repeat a command from the history (shell)'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "printwatches" -d 'Turn the printing of watch events on or off (shell)'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "quit" -d 'Leave the shell'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and not __fish_seen_subcommand_from ls tree find get set create edit rm stat acl quota watch wait multi export import cp mv diff du sessions ephemerals lock elect health safe-to-stop cluster demo migrate tls members reconfig config top ui log-level debug backup restore bench word srvr sync whoami context version completions man shell delete deleteall getAcl setAcl setquota listquota delquota getEphemerals getAllChildrenNumber addauth addWatch removewatches close connect cd pwd source history redo printwatches quit help" -f -a "help" -d 'Print this message or the help of the given subcommand(s)'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from acl" -f -a "get" -d 'Print the ACL of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from acl" -f -a "set" -d 'Set the ACL of a znode'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from quota" -f -a "set" -d 'Limit a subtree'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from quota" -f -a "list" -d 'Print limits and usage of one subtree, or of all subtrees with a quota'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from quota" -f -a "del" -d 'Remove limits of a subtree'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "init" -d 'Make this host\'s server a member of a new ensemble; run the same command on each host'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "join" -d 'Add this host\'s server to the ensemble of -s'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "admit" -d 'On a member: let a new host connect, where members check certificates or Kerberos names'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "remove" -d 'Remove a member from the ensemble'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "save-list" -d 'Write the list of members that is in force into this host\'s settings'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "replace" -d 'Replace this member\'s data by the leader\'s; with an id, take the place of that dead member'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "recover" -d 'Go on from this host\'s data after a quorum is lost for good, or from a backup'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "move-leader" -d 'Make a member the leader'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "reset" -d 'Start over: set this host\'s data aside, and run an empty standalone server'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from cluster" -f -a "status" -d 'Show the members, and whether each may be stopped'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from demo" -f -a "up" -d 'Start the servers, and wait until they serve'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from demo" -f -a "down" -d 'Stop the servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from demo" -f -a "status" -d 'Show the state of the servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from migrate" -f -a "from-zookeeper" -d 'Copy the settings and data of Apache\'s server, and start zk-agent in its place'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from migrate" -f -a "back-to-zookeeper" -d 'Export the current data for Apache\'s server, and start that again'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from migrate" -f -a "in-place" -d 'Switch one ensemble member to the other program; it keeps its zoo.cfg and data directory'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from tls" -f -a "init" -d 'Create a CA, a certificate for each host and one for clients'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from tls" -f -a "enable" -d 'Switch on TLS in a running ensemble, for clients and between servers'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from tls" -f -a "host" -d 'Issue certificates for more hosts, with the CA of tls init'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from tls" -f -a "client" -d 'Issue a certificate for another client'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from tls" -f -a "renew" -d 'Reissue the certificates of a folder, with the same names'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from tls" -f -a "check" -d 'Check the certificates of a file, a zoo.cfg, or a server (host:port)'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from debug" -f -a "bundle" -d 'Pack settings, metrics, health, log and status into one file for a report'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from context" -f -a "list" -d 'List the contexts'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from context" -f -a "set" -d 'Create or change a context from --servers, --admin, --auth and the options for security'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from context" -f -a "use" -d 'Choose the context of commands that name none'
complete -c zkctl -n "__fish_zkctl_using_subcommand help; and __fish_seen_subcommand_from context" -f -a "remove" -d 'Remove a context'
