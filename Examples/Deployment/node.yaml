# The settings of the service kraft-node. `kraft-node run --help` explains all keys.
# As it stands, this is a cluster of one that only this machine can reach.

data-dir: /var/lib/kraft
listen: 127.0.0.1:7001
http: 127.0.0.1:8001
# redis: 127.0.0.1:6379

# For three nodes, replace listen and http with the lines below BEFORE THE FIRST START: a used data
# folder keeps its cluster. Only the node's number differs between the machines. When all three run,
# call `kraft-node init` once.
#
# Beyond loopback, a node starts only with TLS and an admin token. `kraft-node cert create` makes
# the four files, and the user kraft must be able to read them.
#
# id: 1
# cluster-id: shop
# listen: 0.0.0.0:7001
# http: 0.0.0.0:8001
# peers: 1=node1.example:7001,2=node2.example:7001,3=node3.example:7001
# founding: on-init
# tls-cert: /etc/kraft/node-1.pem
# tls-key: /etc/kraft/node-1-key.pem
# tls-ca: /etc/kraft/ca.pem
# admin-token-file: /etc/kraft/admin-token
#
# A later node has these two in the place of peers:
#
# join: node1.example:7001,node2.example:7001,node3.example:7001
# advertise: node4.example:7001

# By default the node may use 80 % of the machine's memory, or of the unit's MemoryMax.
#
# max-memory: 4GiB
