# Nodes on Kubernetes 1.31 or later. README.md says how to found, grow and shrink the cluster.
# The pods take their certificate and the admin token from the Secret `kraft`, so make that first.

# Gives each pod a name. Nodes must find each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: kraft-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: kraft
  ports:
    - {name: peer, port: 7001}
    - {name: http, port: 8001}
---
# For clients. It leads only to nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: kraft
spec:
  selector:
    app.kubernetes.io/name: kraft
  ports:
    - {name: http, port: 8001}
---
# A group of three replicas can spare one, however many nodes the cluster has.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kraft
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kraft
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kraft
spec:
  serviceName: kraft-peers
  # `kubectl scale` sets the number of pods. With `replicas` here, applying this file to a cluster
  # that has grown would delete the further pods at once, and with them the majority of some groups.
  # A pod's number is its node's id, and ids begin at 1.
  ordinals:
    start: 1
  # No node is ready without a quorum, so the second pod must not wait for the first.
  podManagementPolicy: Parallel
  # Kubernetes' rolling update of parallel pods stops a pod even while another is down. So a change
  # of this file restarts nothing, and ./roll-out replaces the pods.
  updateStrategy:
    type: OnDelete
    # Removes the default that an earlier file has left. That takes one apply without --server-side.
    rollingUpdate: null
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: kraft
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kraft
    spec:
      # The variables for the services would begin with KRAFT_, like the node's settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # 305 s for preStop and 10 s for the node, with a margin.
      terminationGracePeriodSeconds: 330
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: kraft
      containers:
        - name: kraft
          # Built from the Dockerfile. Put in the name under which you have pushed it.
          image: kraft-node:0.8.0
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: DOMAIN
              value: kraft-peers.$(POD_NAMESPACE).svc.cluster.local
            - name: KRAFT_CLUSTER_ID
              value: kraft-$(POD_NAMESPACE)
            - name: KRAFT_DATA_DIR
              value: /var/lib/kraft/data
            - name: KRAFT_LOG_FORMAT
              value: json
            - {name: KRAFT_TLS_CERT, value: /etc/kraft/tls.crt}
            - {name: KRAFT_TLS_KEY, value: /etc/kraft/tls.key}
            - {name: KRAFT_TLS_CA, value: /etc/kraft/ca.crt}
            - {name: KRAFT_ADMIN_TOKEN_FILE, value: /etc/kraft/admin-token}
            # For preStop and `kubectl exec`. It has a key of its own, because admin-token has two
            # lines while the token is replaced.
            - name: KRAFT_TOKEN
              valueFrom:
                secretKeyRef: {name: kraft, key: command-token}
          # The first three pods found the cluster, and later ones join it. The command stays the
          # same for a node's whole life: with on-init, an empty volume never begins a cluster.
          command:
            - sh
            - -ec
            - |
              id=${POD_NAME##*-}
              if [ "$id" -le 3 ]; then
                set -- --peers \
                  "1=kraft-1.$DOMAIN:7001,2=kraft-2.$DOMAIN:7001,3=kraft-3.$DOMAIN:7001"
              else
                set -- --join "$DOMAIN:7001" --advertise "$POD_NAME.$DOMAIN:7001"
              fi
              exec kraft-node run --id "$id" --listen :7001 --http :8001 --founding on-init "$@"
          ports:
            - {name: peer, containerPort: 7001}
            - {name: http, containerPort: 8001}
          # A node with much data may take ten minutes to start.
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          # Never /readyz: restarts don't bring a quorum back.
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          # The budget knows only which pods are ready, and a ready node may still be catching up.
          # So a node stays for up to five minutes while a group needs it (exit code 1), unless it
          # reaches no majority anyway (a doubt), as before the founding.
          # Then it keeps serving while the service stops sending clients to it.
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    timeout 300 sh -c '
                      while
                        answer=$(kraft-node member can-stop "${POD_NAME##*-}" --json)
                        [ $? = 1 ] && ! echo "$answer" | grep -q "\"doubt\": *\""
                      do
                        sleep 2
                      done'
                    sleep 5
          # The node reads this limit, and stays within 80 % of it.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/kraft}
            - {name: secret, mountPath: /etc/kraft, readOnly: true}
      volumes:
        - name: secret
          secret: {secretName: kraft}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
