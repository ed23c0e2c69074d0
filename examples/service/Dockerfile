FROM node:26-slim
WORKDIR /shop
# The tarball comes from `npm pack` in a clone of quorum-level: see examples/service/README.md.
COPY package*.json quorum-level-*.tgz ./
RUN npm install --omit=dev ./quorum-level-*.tgz
COPY . .
# The program belongs to root, and the data to the user `node`.
RUN mkdir /data && chown node:node /data
ENV DATA=/data/db
VOLUME /data
# `node`, as a number: Kubernetes cannot check runAsNonRoot by a name.
USER 1000:1000
# Not by way of npm: the process gets the signals itself.
CMD ["node", "main.ts"]
