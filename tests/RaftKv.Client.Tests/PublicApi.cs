using System.Reflection;
using System.Runtime.CompilerServices;
using RaftKv.Caching;
using RaftKv.Contracts;
using RaftKv.DistributedLock;
using RaftKv.Extensions;

namespace RaftKv.Client.Tests;

/// <summary>Describes the assemblies of the client packages, with one line for each fact that a program may rely on.</summary>
internal static class PublicApi
{
    private const BindingFlags Declared = BindingFlags.Public | BindingFlags.Instance | BindingFlags.Static | BindingFlags.DeclaredOnly;

    /// <summary>What the compiler makes for every record.</summary>
    private static readonly string[] s_ofRecords = ["<Clone>$", "Equals", "GetHashCode", "ToString", "op_Equality", "op_Inequality"];

    public static IEnumerable<Type> Types() => new[] { typeof(RaftKvClient), typeof(ErrorCode), typeof(RaftKvCache), typeof(RaftKvLock), typeof(RaftKvOptions) }
        .SelectMany(type => type.Assembly.GetExportedTypes())
        .OrderBy(type => type.FullName, StringComparer.Ordinal);

    public static IEnumerable<string> Lines() =>
        from type in Types()
        from fact in FactsOf(type).Concat(type.GetMembers(Declared).SelectMany(FactsOf).Order(StringComparer.Ordinal))
        select $"{type} {fact}";

    private static IEnumerable<string> FactsOf(Type type) =>
    [
        $": {type.BaseType}",
        .. type.GetInterfaces().Except(type.BaseType?.GetInterfaces() ?? []).Select(one => $": {one}").Order(StringComparer.Ordinal),
        .. type is { IsClass: true, IsSealed: false } ? ["is not sealed"] : Array.Empty<string>(),
    ];

    private static IEnumerable<string> FactsOf(MemberInfo member) => member switch
    {
        _ when s_ofRecords.Contains(member.Name) => [],
        ConstructorInfo constructor => FactsOf("new", constructor),
        MethodInfo method => FactsOf($"{(method.IsStatic ? "static " : "")}{method.ReturnType} {method.Name}", method),
        FieldInfo { IsLiteral: true } constant => [$"static {constant.FieldType} {constant.Name} = {constant.GetRawConstantValue()}"],
        FieldInfo field => [$"{(field.IsStatic ? "static " : "")}{field.FieldType} {field.Name}"],

        // A property's accessors are described as methods. Only their modifier tells init from set.
        PropertyInfo { SetMethod: { IsPublic: true } setter } =>
            [$"{(setter.ReturnParameter.GetRequiredCustomModifiers().Contains(typeof(IsExternalInit)) ? "init" : "set")} {member.Name}"],
        _ => [],
    };

    private static IEnumerable<string> FactsOf(string head, MethodBase method)
    {
        ParameterInfo[] parameters = method.GetParameters();
        string signature = $"{head}({string.Join(", ", parameters.Select(Describe))})";
        yield return signature;
        if (parameters.Any(parameter => parameter.IsDefined(typeof(ParamArrayAttribute)))) yield return $"{signature} takes params";
    }

    private static string Describe(ParameterInfo parameter) =>
        $"{parameter.ParameterType} {parameter.Name}{(parameter.HasDefaultValue ? $" = {parameter.RawDefaultValue ?? "default"}" : "")}";
}
